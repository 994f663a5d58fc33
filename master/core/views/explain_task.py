"""Explains a task's current state and the event that it is waiting for."""

from collections.abc import Iterator

from master.core.records import Task
from master.core.settings import SECOND_NS
from master.core.state import State
from protocol.messages.operator import Finding
from protocol.messages.values import TaskReason, TaskState, TaskStatus
from protocol.model.ids import FrameworkId, TaskId, task_key
from protocol.model.port_mappings import find_published, format_published
from protocol.model.task import HEALTH, READINESS, describe_check, members_of
from protocol.resources import format_resources

PORTS_LISTED_MAX = 5


def find_launch(state: State, framework_id: FrameworkId, task_id: TaskId) -> Task | None:
    """Return the latest launch of a task, including one in the framework's history."""
    task = state.tasks.get(task_key(framework_id, task_id))
    if task is not None:
        return task
    framework = state.frameworks.get(framework_id)
    return None if framework is None else framework.history.get(task_id)


def explain_task(state: State, task: Task, now_ns: int) -> Iterator[Finding]:
    """Yield the task's state and everything that delays its next transition."""
    for reason, text in (
        _describe(state, task, now_ns),
        *(() if task.is_ended else _obstacles(state, task, now_ns)),
        *_explain_group(state, task),
        *_explain_executor(state, task),
        *_explain_checks(task),
        *(() if task.is_ended else _explain_ports(state, task)),
        *_explain_unacknowledged(state, task),
    ):
        yield Finding(task.key, reason, text)


def _describe(state: State, task: Task, now_ns: int) -> tuple[str, str]:
    agent = state.agents.get(task.agent_id)
    where = f"{task.agent_id} ({agent.hostname})" if agent is not None else task.agent_id
    if task.is_ended:
        ended = _ago(now_ns - task.ended_ns)
        return (
            "ENDED",
            f"{task.status.state.name} on {where} {ended}: {_describe_reason(task.status)}",
        )
    since = _ago(now_ns - task.launched_ns)
    held = format_resources(task.resources)
    if task.is_revocable:
        held += ", revocable: preempted when the owner needs the resources"
    return task.status.state.name, f"{task.status.state.name} on {where}, launched {since}, {held}"


def _describe_reason(status: TaskStatus) -> str:
    reason = "" if status.reason == TaskReason.NONE else status.reason.name.lower()
    parts = (reason.replace("_", " "), status.message)
    return ", ".join(part for part in parts if part) or "no reason was given"


def _obstacles(state: State, task: Task, now_ns: int) -> Iterator[tuple[str, str]]:
    agent = state.agents.get(task.agent_id)
    is_linked = task.agent_id in state.soft.agent_links or not state.soft.is_leading
    if agent is not None and agent.is_unreachable:
        since = _ago(now_ns - agent.unreachable_ns)
        text = (
            f"its agent became unreachable {since}: the task may still be running; its state is "
            "resolved when the agent reconnects or is removed"
        )
        yield "AGENT_UNREACHABLE", text
    elif not is_linked:
        text = "its agent is not connected to the leader: commands and status updates are delayed"
        yield "AGENT_NOT_LINKED", text
    elif task.reported == TaskState.STAGING:
        yield "LAUNCH_SENT", "the launch was sent to the agent, which has not responded yet"
    elif task.status.state is TaskState.STARTING and task.status.message:
        yield "PREPARING", f"not started yet: {task.status.message}"
    elif task.key in state.soft.reclaims and task.kill is None:
        left = _seconds(state.soft.reclaims[task.key].until_ns - now_ns)
        yield "ASKED_BACK", f"the task is being preempted and will be killed in {left}"
    if task.kill is not None:
        by = task.kill.reason.name.lower().replace("_", " ")
        ordered = _ago(now_ns - task.kill.ordered_ns)
        grace_ns = task.kill.grace_ns or task.description.kill_grace_ns
        grace = (
            f"{_seconds(grace_ns)} after SIGTERM" if grace_ns else "after the default grace period"
        )
        yield "KILL_ORDERED", f"kill requested {ordered} ({by}); SIGKILL follows {grace}"


def _explain_group(state: State, task: Task) -> Iterator[tuple[str, str]]:
    """Report the other tasks of the task's group and their states."""
    group = task.description.group
    if not group.size or task.is_ended:
        return
    members = members_of(task.launch, group)
    tasks = (state.tasks[key] for key in state.agents[task.agent_id].tasks)
    others = [
        f"{each.task_id} {each.status.state.name}"
        for each in tasks
        if each.launch in members and each is not task
    ]
    yield "GROUP", f"in group {group.name} with {', '.join(others) or 'no other active task'}"


def _explain_executor(state: State, task: Task) -> Iterator[tuple[str, str]]:
    """Report the state of the task's executor."""
    name = task.description.execution.executor
    executor = state.tasks.get(task_key(task.framework_id, name)) if name else None
    if executor is not None and not task.is_ended:
        yield "EXECUTOR", f"runs in executor {name}, which is {executor.status.state.name}"


def _explain_checks(task: Task) -> Iterator[tuple[str, str]]:
    """Report the task's health and readiness checks and their results."""
    if not task.description.checks or task.is_ended:
        return
    for name, word, is_readiness in (
        ("HEALTH", HEALTH.get(task.status.health), False),
        ("READINESS", READINESS.get(task.status.readiness), True),
    ):
        checks = [
            describe_check(each)
            for each in task.description.checks
            if each.is_readiness == is_readiness
        ]
        if checks:
            yield name, f"{word or 'no result yet'}, checked by {', '.join(checks)}"


def _explain_ports(state: State, task: Task) -> Iterator[tuple[str, str]]:
    """Report the host and ports at which the task can be reached."""
    agent = state.agents.get(task.agent_id)
    network = task.description.container.network
    found = find_published(network, task.resources, PORTS_LISTED_MAX + 1)
    if agent is not None and found:
        host = agent.address.rpartition(":")[0]
        ports = ", ".join(map(format_published, found[:PORTS_LISTED_MAX]))
        more = ", …" if len(found) > PORTS_LISTED_MAX else ""
        yield "REACHED_AT", f"reachable at {host}, port {ports}{more}"


def _explain_unacknowledged(state: State, task: Task) -> Iterator[tuple[str, str]]:
    """Report unacknowledged status updates and whether the scheduler is connected."""
    if not task.pending:
        return
    count = len(task.pending)
    statuses = "1 status update" if count == 1 else f"{count} status updates"
    is_connected = task.framework_id in state.soft.framework_links
    connection = "connected" if is_connected else "not connected"
    oldest = task.pending[0].state.name
    text = f"{statuses} unacknowledged (oldest: {oldest}); the scheduler is {connection}"
    yield "UNACKNOWLEDGED", text


def _ago(duration_ns: int) -> str:
    return f"{_seconds(duration_ns)} ago"


def _seconds(duration_ns: int) -> str:
    return f"{max(0, duration_ns) // SECOND_NS} s"
