"""Implementation of `quorate service logs`."""

import asyncio

from protocol.messages.operator import TaskView
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import connect, run
from quorate.cli.commands.frameworks.client import SchedulerClient
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.cli.commands.service.paths import service_path
from quorate.cli.commands.task.framework_logs import FrameworkReader
from quorate.cli.commands.task.logs import LogOptions


class ServiceReader(FrameworkReader):
    """Reads the current task of each instance, or its last one while it waits for a restart."""

    def __init__(
        self, client: SchedulerClient, path: str, masters: OperatorClient, framework_id: str
    ) -> None:
        super().__init__(client.target, masters, framework_id)
        self._client, self._path = client, path

    async def _list_tasks(self) -> list[TaskView]:
        members = (await asyncio.to_thread(self._client.get, self._path))["members"]
        ids = {task for each in members for task in each["taskIds"] or each["lastTaskIds"]}
        return [view for view in await super()._list_tasks() if view.status.task_id in ids]


def print_service_logs(scheduler: SchedulerTarget, service: str, options: LogOptions) -> None:
    """Print the output of a service's tasks. Raises: CommandError."""
    print_member_logs(scheduler, service_path(service), options)


def print_member_logs(scheduler: SchedulerTarget, path: str, options: LogOptions) -> None:
    """Print the output of the members that a service's or a stateful set's route lists."""
    client = SchedulerClient(scheduler)
    framework_id = client.get(path)["frameworkId"]

    async def copy() -> None:
        await ServiceReader(client, path, await connect(client.target), framework_id).copy(options)

    run(copy())
