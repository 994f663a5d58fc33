"""Read the output of a workload's tasks, and choose the task in which to run a command."""

import asyncio
import sys

from protocol.messages.operator import ListTasks, TaskView
from protocol.messages.values import TaskState
from protocol.model.task import is_ended
from protocol.support.text import escape
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import connect, fetch_list, run
from quorate.cli.commands.frameworks.client import DEADLINE_S
from quorate.cli.commands.task.framework_logs import FrameworkReader
from quorate.cli.commands.task.logs import LogOptions, print_log
from quorate.cli.commands.workload.names import find_workload
from quorate.cli.commands.workload.queries import Located, read_workloads
from quorate.cli.target import CommandError, Target
from schedulers.ends import TaskEnd, classify_end, describe_end
from schedulers.sdk.workloads import TASKS_MAX, Workload


class WorkloadReader(FrameworkReader):
    """Reads the tasks that a workload's scheduler lists, until the workload ends or is removed."""

    def __init__(self, target: Target, masters: OperatorClient, found: Located) -> None:
        super().__init__(target, masters, found.framework.framework_id)
        self._workload, self._client = found.workload, found.client
        self._client.deadline_s = DEADLINE_S  # Following continues through a failover.

    async def copy_all(self, options: LogOptions) -> None:
        workload = self._workload
        if not workload.task_ids:
            raise CommandError(f"{_subject(workload)} has no task on record; {_state(workload)}")
        if not (views := await self._list_tasks()):
            raise CommandError(f"the masters list no task of {_subject(workload)}")
        for view in views:
            await self._copy(view, options)

    async def _has_ended(self) -> bool:
        old = self._workload
        query = {"kind": old.kind, "name": old.name}
        listed = await asyncio.to_thread(read_workloads, self._client, query)
        new = next((each for each in listed.workloads if each.name == old.name), None)
        self._workload = new or old
        return new is None or new.is_ended

    async def _list_tasks(self) -> list[TaskView]:
        ids = set(self._workload.task_ids)
        return [view for view in await super()._list_tasks() if view.status.task_id in ids]


def print_workload_logs(target: Target, found: Located, options: LogOptions) -> None:
    """Print the output of a workload's current or last tasks. Raises: CommandError."""
    if len(found.workload.task_ids) >= TASKS_MAX:
        sys.stderr.write(f"quorate: reading only the first {TASKS_MAX} tasks\n")

    async def copy() -> None:
        await WorkloadReader(target, await connect(target), found).copy(options)

    run(copy())


def print_previous_log(target: Target, name: str, options: LogOptions) -> None:
    """Print the output of the task of a workload that failed last. Raises: CommandError."""
    if (found := find_workload(target, name)) is None:
        raise CommandError(
            f"--previous needs a workload, and none is named {name}; see `quorate workload list -a`"
        )
    workload = found.workload
    failed = [
        view.status
        for view in _fetch_tasks(target, found, is_all=True)
        if view.status.task_id == workload.failed_task_id
        or (workload.task_name and view.description.name == workload.task_name and _failed(view))
    ]
    if not failed and workload.failed_task_id:
        raise CommandError(
            f"the masters no longer list {escape(workload.failed_task_id)}, the task of "
            f"{_subject(workload)} that failed last"
        )
    if not failed:
        raise CommandError(f"{_subject(workload)} has no failed task on record")
    status = max(failed, key=lambda each: each.stamp_ns)
    sys.stderr.write(f"quorate: {status.task_id}: {escape(describe_end(status))}\n")
    print_log(target, f"{status.framework_id}/{status.task_id}", options)


def choose_running_task(target: Target, found: Located) -> str:
    """Return a workload's first running task as `FRAMEWORK/TASK`. Raises: CommandError."""
    views, workload = _fetch_tasks(target, found, is_all=False), found.workload
    running = {each.status.task_id for each in views if each.status.state == TaskState.RUNNING}
    if not (task_ids := [each for each in workload.task_ids if each in running]):
        raise CommandError(f"{_subject(workload)} has no running task; {_state(workload)}")
    if len(task_ids) > 1:
        sys.stderr.write(f"quorate: using {task_ids[0]}, one of {len(task_ids)} running tasks\n")
    return f"{found.framework.framework_id}/{task_ids[0]}"


def _fetch_tasks(target: Target, found: Located, *, is_all: bool) -> list[TaskView]:
    return run(fetch_list(target, ListTasks(framework_id=found.framework.framework_id, all=is_all)))


def _failed(view: TaskView) -> bool:
    return is_ended(view.status.state) and classify_end(view.status) == TaskEnd.FAILED


def _subject(workload: Workload) -> str:
    return escape(f"{workload.kind}:{workload.name}")


def _state(workload: Workload) -> str:
    return escape(f"its state is {workload.state}{workload.reason and f': {workload.reason}'}")
