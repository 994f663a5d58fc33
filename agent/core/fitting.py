"""Fitting: which tasks stand in the way when the agent has less to lend than before."""

from dataclasses import dataclass

from agent.core.kills import kill_of, kill_together
from agent.core.records import TaskRecord
from agent.core.state import State
from agent.core.status_updates import Outcome
from protocol.messages.values import TaskReason
from protocol.resources import Resources, format_resources, sum_resources

TASKS_NAMED_MAX = 10


@dataclass(frozen=True, slots=True)
class MakeRoom:
    """End what does not fit into these resources."""

    resources: Resources


def find_misfits(state: State, resources: Resources) -> tuple[TaskRecord, ...]:
    """The tasks that must end so that the others fit; the oldest stay.

    Revocable ones are in nobody's way: they live on what others leave.
    """
    rest, misfits = resources, []
    for launch in sorted(state.live.values()):
        record = state.tasks[launch]
        held = record.description.resources
        if record.description.is_revocable:
            continue
        if rest.contains(held):
            rest = rest - held
        else:
            misfits.append(record)
    return tuple(misfits)


def describe_misfits(state: State, resources: Resources, misfits: tuple[TaskRecord, ...]) -> str:
    """Say what is in the way, and what to do about it."""
    live = [state.tasks[launch].description for launch in state.live.values()]
    held = sum_resources(each.resources for each in live if not each.is_revocable)
    names = ", ".join(
        f"{record.framework_id}/{record.description.task_id}"
        for record in misfits[:TASKS_NAMED_MAX]
    )
    more = f" and {len(misfits) - TASKS_NAMED_MAX} more" if len(misfits) > TASKS_NAMED_MAX else ""
    return (
        f"resources: {format_resources(resources)} is less than its tasks hold, "
        f"{format_resources(held)}; in the way: {names}{more}. "
        "Give it as much as before, or end them with --drain"
    )


def decide_make_room(state: State, command: MakeRoom, now_ns: int) -> Outcome:
    """End the tasks that do not fit, and who shares their fate, with the grace that each wants."""
    text = "its agent has less resources than before"
    misfits = find_misfits(state, command.resources)
    kills = [kill_of(record, TaskReason.AGENT_DRAINING, text) for record in misfits]
    return kill_together(state, kills, now_ns)
