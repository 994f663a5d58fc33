"""The tasks of one agent, grouped into executors and frameworks as a Mesos agent lists them."""

from dataclasses import dataclass, field, replace

from protocol.messages.operator import (
    FrameworkView,
    ListFrameworks,
    ListUsage,
    TaskView,
    Usages,
)
from protocol.messages.values import ContainerUsage, TaskDescription
from protocol.model.task import is_ended
from protocol.resources import Resources, sum_resources
from quorate.cli.client import list_all
from quorate.gateway.mesos.agent.call import AgentCall
from quorate.gateway.mesos.translation.frameworks import write_framework_info
from quorate.gateway.mesos.translation.statuses import container_id_of
from quorate.gateway.mesos.translation.tasks import task_id_of, write_executor_info
from quorate.gateway.mesos.translation.values import write_id
from quorate.gateway.mesos.wire import codec
from quorate.gateway.mesos.wire.codec import Message
from schedulers.sdk.http.errors import HttpError


@dataclass(slots=True)
class Executor:
    """A container with its tasks. A command task is its own executor, which has the task's id."""

    view: TaskView
    tasks: list[TaskView] = field(default_factory=list)

    @property
    def is_custom(self) -> bool:
        return self.view.description.execution.is_executor

    @property
    def is_ended(self) -> bool:
        return is_ended(self.view.status.state)

    @property
    def id(self) -> str:
        return task_id_of(self.view.description)

    @property
    def container_id(self) -> str:
        return container_id_of(self.view.status.launch)

    @property
    def name(self) -> str:
        return self.view.description.name if self.is_custom else f"Command (Task: {self.id})"

    @property
    def source(self) -> str:
        return self.info().get("source", "") if self.is_custom else self.id

    @property
    def members(self) -> list[TaskDescription]:
        """The executor and the running tasks that share its container."""
        running = (
            each for each in self.tasks if self.is_custom and not is_ended(each.status.state)
        )
        return [self.view.description, *(each.description for each in running)]

    @property
    def resources(self) -> Resources:
        """The resources of the executor and its tasks. Mesos tools expect this sum."""
        return sum_resources(each.resources for each in self.members)

    def info(self) -> Message:
        description, framework_id = self.view.description, self.view.status.framework_id
        plain = write_executor_info(replace(description, opaque=b""), framework_id)
        if self.is_custom:
            return _checked(write_executor_info(description, framework_id), "ExecutorInfo") or plain
        identity = {"executor_id": write_id(self.id), "name": self.name, "source": self.id}
        # The resources are listed with the task.
        return {
            name: plain[name] for name in ("framework_id", "command") if name in plain
        } | identity


@dataclass(slots=True)
class Framework:
    id: str
    info: Message
    executors: list[Executor]

    @property
    def is_completed(self) -> bool:
        return all(each.is_ended for each in self.executors)


async def list_executors(call: AgentCall, *, is_all: bool) -> list[Executor]:
    """Return the executors that the caller may see, oldest first. `is_all` includes ended ones."""
    views = await call.list_tasks(is_all=is_all)
    executors = {
        (each.status.framework_id, each.status.task_id): Executor(each)
        for each in views
        if not each.description.execution.executor
    }
    for view in views:
        execution = view.description.execution
        key = (view.status.framework_id, execution.executor or view.status.task_id)
        if not execution.is_executor and key in executors:
            executors[key].tasks.append(view)
    return list(executors.values())


async def list_frameworks(call: AgentCall) -> list[Framework]:
    """Return the frameworks that have or had visible tasks on this agent."""
    by_framework: dict[str, list[Executor]] = {}
    for executor in await list_executors(call, is_all=True):
        by_framework.setdefault(executor.view.status.framework_id, []).append(executor)
    views = await list_all(await call.leader(), ListFrameworks(all=True)) if by_framework else []
    known = {each.framework_id: each for each in views}
    return [
        Framework(name, _framework_info(known.get(name) or _unlisted(executors[0].view)), executors)
        for name, executors in by_framework.items()
    ]


async def read_usage(call: AgentCall) -> dict[int, ContainerUsage]:
    """Return the latest sample of each visible container, by launch number."""
    samples: dict[int, ContainerUsage] = {}
    while True:
        page = await call.ask_agent(ListUsage(after=max(samples, default=0)), Usages)
        samples |= {each.launch: each.usage for each in page.usages}
        if not page.is_more:
            return samples


def _unlisted(task: TaskView) -> FrameworkView:
    """Describe a framework that the leader has dropped since it listed the task."""
    return FrameworkView(task.status.framework_id, task.framework_name, roles=(task.role,))


def _framework_info(view: FrameworkView) -> Message:
    info = _checked(write_framework_info(view.framework_id, view), "FrameworkInfo")
    return info or write_framework_info(view.framework_id, replace(view, opaque=b""))


def _checked(message: Message, type_name: str) -> Message | None:
    """A native client can store any bytes in `opaque`, so the stored message may be invalid."""
    try:
        return codec.from_json(message, type_name)
    except HttpError:
        return None
