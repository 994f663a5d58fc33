"""Deadlines: tasks that may run for so long and no longer, whether or not a master is there."""

from agent.core import executors, fences, health_checks, status_updates
from agent.core.kills import kill_of, kill_together
from agent.core.state import State
from agent.core.status_updates import Outcome
from protocol.messages.values import TaskReason
from protocol.support.decision import Decision

SECOND_NS = 1_000_000_000
KILLS_MAX = 256  # in one decision; the others are due at once again


def decide_tick(state: State, now_ns: int) -> Outcome:
    """End what has run for long enough, ask what runs how it is, repeat what has had no answer."""
    repeated = status_updates.decide_tick(state, now_ns)
    assert isinstance(repeated, Decision)
    over = [launch for launch, deadline_ns in state.timed.items() if deadline_ns <= now_ns]
    late = (state.tasks[launch] for launch in over[:KILLS_MAX])
    kills = executors.find_failing(state, now_ns) | fences.find_cut_off(state, now_ns)
    for record in late:
        text = f"ran longer than {record.description.completion_ns / SECOND_NS:g} s"
        kills.setdefault(record.launch, kill_of(record, TaskReason.COMPLETION_TIME, text))
    ended = kill_together(state, kills.values(), now_ns)
    effects = list(ended.effects)
    soft: list[object] = [*(repeated.soft or ended.soft)]
    soft += executors.await_silent(state, now_ns)
    for question, noted in health_checks.ask_due(state, now_ns):
        effects.append(question)
        soft.append(noted)
    return Decision(ended.events, tuple(soft), (*repeated.effects, *effects))


def due(state: State) -> int | None:
    """When a tick has work: nothing outstanding, timed or checked, nothing due."""
    times = list(state.timed.values())
    times += executors.due(state)
    times += fences.due(state)
    times += (tally.due_ns for tallies in state.checked.values() for tally in tallies)
    if (retry_ns := status_updates.due(state)) is not None:
        times.append(retry_ns)
    return min(times, default=None)
