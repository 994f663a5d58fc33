"""Explaining a task: what became of it, and whom it waits for."""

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

PORTS_TOLD_MAX = 5


def find_launch(state: State, framework_id: FrameworkId, task_id: TaskId) -> Task | None:
    """Return the newest launch of a task that is remembered."""
    task = state.tasks.get(task_key(framework_id, task_id))
    if task is not None:
        return task
    framework = state.frameworks.get(framework_id)
    return None if framework is None else framework.history.get(task_id)


def explain_task(state: State, task: Task, now_ns: int) -> Iterator[Finding]:
    """Return how a task is, and what stands between it and its next state."""
    for reason, text in (
        _describe(state, task, now_ns),
        *(() if task.is_ended else _obstacles(state, task, now_ns)),
        *_grouped(state, task),
        *_executed(state, task),
        *_checked(task),
        *(() if task.is_ended else _ports(state, task)),
        *_unheard(state, task),
    ):
        yield Finding(task.key, reason, text)


def _describe(state: State, task: Task, now_ns: int) -> tuple[str, str]:
    agent = state.agents.get(task.agent_id)
    where = f"{task.agent_id} ({agent.hostname})" if agent is not None else task.agent_id
    if task.is_ended:
        ended = _ago(now_ns - task.ended_ns)
        return "ENDED", f"{task.status.state.name} on {where} {ended}: {_why(task.status)}"
    since = _ago(now_ns - task.launched_ns)
    held = format_resources(task.resources)
    if task.is_revocable:
        held += ", lent: it ends when that is wanted back"
    return task.status.state.name, f"{task.status.state.name} on {where}, launched {since}, {held}"


def _why(status: TaskStatus) -> str:
    reason = "" if status.reason == TaskReason.NONE else status.reason.name.lower()
    parts = (reason.replace("_", " "), status.message)
    return ", ".join(part for part in parts if part) or "no reason was given"


def _obstacles(state: State, task: Task, now_ns: int) -> Iterator[tuple[str, str]]:
    agent = state.agents.get(task.agent_id)
    is_linked = task.agent_id in state.soft.agent_links or not state.soft.is_leading
    if agent is not None and agent.is_unreachable:
        silent = _ago(now_ns - agent.unreachable_ns)
        text = (
            f"its agent became unreachable {silent}: it may still run there; what becomes of it is "
            "known when the agent returns or is removed"
        )
        yield "AGENT_UNREACHABLE", text
    elif not is_linked:
        text = "its agent is not connected to the leader: orders and statuses wait for that"
        yield "AGENT_NOT_LINKED", text
    elif task.reported == TaskState.STAGING:
        yield "LAUNCH_SENT", "its agent was told to launch it, and has not said more yet"
    elif task.status.state is TaskState.STARTING and task.status.message:
        yield "PREPARING", f"not begun yet: {task.status.message}"
    elif task.key in state.soft.reclaims and task.kill is None:
        left = _seconds(state.soft.reclaims[task.key].until_ns - now_ns)
        yield "ASKED_BACK", f"what it runs on is wanted by others: it is killed in {left}"
    if task.kill is not None:
        by = task.kill.reason.name.lower().replace("_", " ")
        ordered = _ago(now_ns - task.kill.ordered_ns)
        grace_ns = task.kill.grace_ns or task.description.kill_grace_ns
        grace = f"{_seconds(grace_ns)} after SIGTERM" if grace_ns else "after its agent's grace"
        yield "KILL_ORDERED", f"to be killed, as asked {ordered} ({by}); SIGKILL follows {grace}"


def _grouped(state: State, task: Task) -> Iterator[tuple[str, str]]:
    """Say with whom it began, and how they are."""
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
    yield "GROUP", f"in group {group.name} with {', '.join(others) or 'nobody any more'}"


def _executed(state: State, task: Task) -> Iterator[tuple[str, str]]:
    """Say how the program is that runs the task."""
    name = task.description.execution.executor
    executor = state.tasks.get(task_key(task.framework_id, name)) if name else None
    if executor is not None and not task.is_ended:
        yield "EXECUTOR", f"runs in executor {name}, which is {executor.status.state.name}"


def _checked(task: Task) -> Iterator[tuple[str, str]]:
    """Say what the task is asked, and what came of it."""
    if not task.description.checks or task.is_ended:
        return
    for name, word, is_readiness in (
        ("HEALTH", HEALTH.get(task.status.health), False),
        ("READINESS", READINESS.get(task.status.readiness), True),
    ):
        asked = [
            describe_check(each)
            for each in task.description.checks
            if each.is_readiness == is_readiness
        ]
        if asked:
            yield name, f"{word or 'no word yet'}, by {', '.join(asked)}"


def _ports(state: State, task: Task) -> Iterator[tuple[str, str]]:
    """Say where others reach what it serves."""
    agent = state.agents.get(task.agent_id)
    network = task.description.container.network
    found = find_published(network, task.resources, PORTS_TOLD_MAX + 1)
    if agent is not None and found:
        host = agent.address.rpartition(":")[0]
        ports = ", ".join(map(format_published, found[:PORTS_TOLD_MAX]))
        more = ", …" if len(found) > PORTS_TOLD_MAX else ""
        yield "REACHED_AT", f"reached at {host}, port {ports}{more}"


def _unheard(state: State, task: Task) -> Iterator[tuple[str, str]]:
    """Say what the scheduler has not acknowledged, and why that may be."""
    if not task.pending:
        return
    count = len(task.pending)
    statuses = "1 status waits" if count == 1 else f"{count} statuses wait"
    is_connected = task.framework_id in state.soft.framework_links
    whose = "connected" if is_connected else "not connected"
    oldest = task.pending[0].state.name
    text = f"{statuses} for its scheduler, which is {whose}, to acknowledge, first {oldest}"
    yield "UNACKNOWLEDGED", text


def _ago(duration_ns: int) -> str:
    return f"{_seconds(duration_ns)} ago"


def _seconds(duration_ns: int) -> str:
    return f"{max(0, duration_ns) // SECOND_NS} s"
