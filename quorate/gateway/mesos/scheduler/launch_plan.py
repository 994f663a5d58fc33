"""Translate the operations of an ACCEPT call into steps, each of which can fail separately."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace

from master.core.offers.accept import BYTES_MAX
from master.core.state import State
from master.core.validation import OPERATIONS_MAX
from protocol.messages.framework import LaunchTask, Offer, Operation
from protocol.messages.values import Execution, Group, TaskDescription, Variable
from protocol.model.description_size import estimate_description_bytes
from protocol.resources import format_resources, sum_resources
from quorate.gateway.mesos.executor.launch import group_marker, wrap_executor
from quorate.gateway.mesos.scheduler.client import Client
from quorate.gateway.mesos.scheduler.offers import http_endpoint_of
from quorate.gateway.mesos.scheduler.storage_operations import Storage
from quorate.gateway.mesos.scheduler.task_table import TaskEntry, TaskTable, describe_task
from quorate.gateway.mesos.translation import ids
from quorate.gateway.mesos.translation.agents import write_agent_info
from quorate.gateway.mesos.translation.resources import write_resources
from quorate.gateway.mesos.translation.tasks import (
    read_command_task,
    read_executor,
    read_executor_task,
    read_mounts,
)
from quorate.gateway.mesos.translation.values import Message, read_id, write_id
from quorate.gateway.mesos.volume_changes import Release

MESOS_ID_CHARACTERS_MAX = 255
NATIVE_OPERATIONS_MAX = OPERATIONS_MAX - 1  # A dry run adds one operation.


class AcceptFull(ValueError):
    """The step is valid, but it does not fit in the accept. The framework may try it again."""


@dataclass(slots=True)
class Step:
    """One task, one task group, or one operation on reservations or volumes."""

    operation: Message  # For a task, a LAUNCH operation with only that task.
    native: Sequence[Operation] = ()
    executor: LaunchTask | None = None  # A new executor, which other steps may need too.
    entries: list[TaskEntry] = field(default_factory=list)
    releases: Sequence[Release] = ()  # The part of an UNRESERVE that follows after the accept.

    @property
    def tasks(self) -> Sequence[Message]:
        arguments = self.operation.get(self.operation["type"].lower(), {})
        grouped = arguments.get("task_group", {}).get("tasks", ())
        listed: Sequence[Message] = arguments.get("task_infos", grouped)
        return listed


def split_steps(operations: Sequence[Message]) -> Iterator[Step]:
    for operation in operations:
        if operation.get("type") == "LAUNCH":
            for task in operation.get("launch", {}).get("task_infos", ()):
                yield Step({"type": "LAUNCH", "launch": {"task_infos": [task]}})
        elif "type" in operation:
            yield Step(operation)


def native_operations(steps: Sequence[Step]) -> tuple[Operation, ...]:
    """Return the steps' operations, with each new executor before its first task."""
    operations: list[Operation] = []
    executors: set[str] = set()
    for step in steps:
        if step.executor and step.executor.description.task_id not in executors:
            executors.add(step.executor.description.task_id)
            operations.append(step.executor)
        operations += step.native
    return tuple(operations)


class LaunchPlan:
    """Fills in steps in order, and enters their tasks and executors into the task table."""

    def __init__(
        self, client: Client, table: TaskTable, offers: Sequence[Offer], state: State
    ) -> None:
        self._client, self._table, self._offer = client, table, offers[0]
        self._storage = Storage(table.framework_id, offers, state)
        _, self._host, self._port = http_endpoint_of(self._offer, state)
        self._left = sum_resources(each.resources for each in offers)
        self._new_executors: dict[str, LaunchTask] = {}  # By native id.
        self._groups: set[str] = set()
        self._operations = self._bytes = 0

    def add(self, step: Step) -> None:
        """Raises: ValueError, and then the plan is unchanged."""
        if step.operation["type"] not in ("LAUNCH", "LAUNCH_GROUP"):
            step.native, step.releases = self._storage.translate(step.operation)
            self._count(len(step.native), 0)
            return
        self._check_tasks(step.tasks)
        group = step.operation.get("launch_group")
        info = group["executor"] if group else step.tasks[0].get("executor")
        if not group and (info is None) == ("command" not in step.tasks[0]):
            raise ValueError("a task must have either a command or an executor, and not both")
        if info is None:
            launches = [self._launch_command(step.tasks[0])]
        elif group and (info.get("type") == "DEFAULT" or "command" not in info):
            launches = self._launch_group(info, step.tasks)
        else:
            launches = self._launch_in_executor(step, info, is_group=bool(group))
        self._commit(step, launches)

    def _check_tasks(self, tasks: Sequence[Message]) -> None:
        names = [read_id(each, "task_id") for each in tasks]
        if not names:
            raise ValueError("the task group is empty")
        for name, task in zip(names, tasks, strict=True):
            _check_id("task", name)
            if self._table.is_active(name) or names.count(name) > 1:
                raise ValueError(f"the framework already has a task with the id {name!r}")
            if (agent_id := read_id(task, "agent_id")) != self._offer.agent_id:
                text = f"the task names agent {agent_id[:140]!r}"
                raise ValueError(f"{text}, but the offers are for agent {self._offer.agent_id}")

    def _launch_command(self, task: Message, executor_id: str = "") -> LaunchTask:
        name, offer = read_id(task, "task_id"), self._offer
        native_id = self._table.new_native_id(name)
        description = read_command_task(task, native_id, self._storage.volumes)
        given = {each.name for each in description.environment}
        defaults = {
            "MESOS_SANDBOX": "",  # The agent fills in the path.
            "MESOS_FRAMEWORK_ID": self._client.framework_id,
            "MESOS_EXECUTOR_ID": executor_id or name,
            "MESOS_SLAVE_ID": offer.agent_id,
            "MESOS_AGENT_ENDPOINT": f"{self._host}:{self._port}",
            "MESOS_ALLOCATION_ROLE": offer.role,
        }
        if not description.container.network.is_own:
            defaults["MESOS_CONTAINER_IP"] = self._host
        added = (Variable(key, value) for key, value in defaults.items() if key not in given)
        description = replace(description, environment=(*added, *description.environment))
        return self._launch(description, task)

    def _launch_group(self, executor: Message, tasks: Sequence[Message]) -> list[LaunchTask]:
        """Use a native task group in place of Mesos' default executor.

        No executor process runs, so its resources are not allocated. All tasks mount its volumes.
        """
        name = ids.encode_id(executor_id := read_id(executor, "executor_id"))
        name = ids.encode_reused_id(executor_id) if name in self._groups else name
        mounts = read_mounts(executor.get("resources", ()), self._storage.volumes)
        launches = []
        for place, task in enumerate(tasks):
            launch = self._launch_command(task, executor_id)
            group, volumes = Group(name, len(tasks), place), (*launch.description.volumes, *mounts)
            description = replace(launch.description, group=group, volumes=volumes)
            launches.append(replace(launch, description=description))
        self._groups.add(name)
        return launches

    def _launch_in_executor(self, step: Step, info: Message, *, is_group: bool) -> list[LaunchTask]:
        executor_id = read_id(info, "executor_id")
        if known := self._table.find_executor(self._offer.agent_id, executor_id):
            native_id, step.executor = known.native_id, self._new_executors.get(known.native_id)
        else:
            step.executor = self._launch_executor(info, step.tasks)
            native_id = step.executor.description.task_id
        names = [self._table.new_native_id(read_id(each, "task_id")) for each in step.tasks]
        execution = Execution(
            executor=native_id, data=group_marker(names[0], len(names)) if is_group else b""
        )
        info = info | {"framework_id": write_id(self._table.framework_id)}
        launches = []
        for name, task in zip(names, step.tasks, strict=True):
            description = read_executor_task(task | {"executor": info}, name, execution)
            launches.append(self._launch(description, task))
        return launches

    def _launch_executor(self, info: Message, tasks: Sequence[Message]) -> LaunchTask:
        offer, executor_id = self._offer, read_id(info, "executor_id")
        _check_id("executor", executor_id)
        if read_id(info, "framework_id") not in ("", self._client.framework_id):
            raise ValueError(f"executor {executor_id!r} has the id of another framework")
        volumes = self._storage.volumes
        description = read_executor(info, ids.encode_executor_id(executor_id), volumes)
        mounts = read_mounts((r for each in tasks for r in each.get("resources", ())), volumes)
        description = replace(description, volumes=(*description.volumes, *mounts))
        framework = self._client.info | {"id": write_id(self._table.framework_id)}
        resources = write_resources(offer.resources)
        agent = write_agent_info(
            offer.agent_id, offer.hostname, self._port, offer.attributes, resources
        )
        return self._launch(wrap_executor(description, info, framework, agent), info)

    def _launch(self, description: TaskDescription, info: Message) -> LaunchTask:
        return LaunchTask(description, self._storage.reservations_for(info.get("resources", ())))

    def _commit(self, step: Step, launches: list[LaunchTask]) -> None:
        executor = step.executor
        if executor and executor.description.task_id in self._new_executors:
            executor = None
        added = [each.description for each in (executor, *launches) if each]
        left = self._left
        for description in added:
            if not left.contains(description.resources):
                raise ValueError(
                    f"the {'executor' if description.execution.is_executor else 'task'} needs "
                    f"{format_resources(description.resources)}, but the offers have only "
                    f"{format_resources(left) or 'nothing'} left"
                )
            left -= description.resources
        self._count(len(added), sum(map(estimate_description_bytes, added)))
        self._left, step.native = left, launches
        if executor:
            self._new_executors[executor.description.task_id] = executor
            self._table.add(describe_task(executor.description, self._offer.agent_id))
        step.entries = [describe_task(each.description, self._offer.agent_id) for each in launches]
        for entry in step.entries:
            self._table.add(entry)

    def _count(self, operations: int, size_bytes: int) -> None:
        if size_bytes > BYTES_MAX:
            raise ValueError(f"the launch has {size_bytes} bytes; the limit is {BYTES_MAX}")
        operations, size_bytes = self._operations + operations, self._bytes + size_bytes
        if operations > NATIVE_OPERATIONS_MAX or size_bytes > BYTES_MAX:
            raise AcceptFull(
                f"one ACCEPT call can launch at most {NATIVE_OPERATIONS_MAX} tasks with "
                f"{BYTES_MAX} bytes in all; launch the rest on a later offer"
            )
        self._operations, self._bytes = operations, size_bytes


def _check_id(kind: str, value: str) -> None:
    if not 0 < len(value) <= MESOS_ID_CHARACTERS_MAX or not value.isprintable():
        raise ValueError(
            f"the {kind} id must have 1 to {MESOS_ID_CHARACTERS_MAX} printable characters"
        )
