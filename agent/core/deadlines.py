"""Deadlines that the agent enforces without a master, and the core's timer tick.

A completion timeout limits the time that a task may run.

A disconnect timeout kills a task when the agent has had no leading master for too long. The master
may mark a disconnected agent unreachable, and frameworks then replace its tasks although they still
run. This timeout serves tasks that must never run twice.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from agent.core import executors, health_checks, status_updates
from agent.core.kills import AcceptKill, kill_of, kill_together
from agent.core.state import State
from agent.core.status_updates import Outcome
from protocol.messages.values import TaskReason
from protocol.support.decision import Decision

SECOND_NS = 1_000_000_000
KILLS_MAX = 256  # Per decision. The remaining tasks are due again immediately.


def decide_tick(state: State, now_ns: int) -> Outcome:
    """Kill tasks that passed a deadline, start due checks and retry unacknowledged work."""
    repeated = status_updates.decide_tick(state, now_ns)
    assert isinstance(repeated, Decision)
    over = [launch for launch, deadline_ns in state.timed.items() if deadline_ns <= now_ns]
    late = (state.tasks[launch] for launch in over[:KILLS_MAX])
    kills = executors.find_failing(state, now_ns) | find_disconnect_kills(state, now_ns)
    for record in late:
        text = f"ran longer than {record.description.completion_ns / SECOND_NS:g} s"
        kills.setdefault(record.launch, kill_of(record, TaskReason.COMPLETION_TIME, text))
    ended = kill_together(state, kills.values(), now_ns)
    effects = list(ended.effects)
    soft: list[object] = [*(repeated.soft or ended.soft)]
    soft += executors.start_subscription_timers(state, now_ns)
    for effect, changed in health_checks.start_due_checks(state, now_ns):
        effects.append(effect)
        soft.append(changed)
    return Decision(ended.events, tuple(soft), (*repeated.effects, *effects))


def due(state: State) -> int | None:
    """Return the time of the next tick that has work, or None if nothing is scheduled."""
    times = list(state.timed.values())
    times += executors.due(state)
    times += [end_ns for _, end_ns in _disconnect_deadlines(state)]
    times += (
        check_state.due_ns
        for check_states in state.checked.values()
        for check_state in check_states
    )
    if (retry_ns := status_updates.due(state)) is not None:
        times.append(retry_ns)
    return min(times, default=None)


@dataclass(frozen=True, slots=True)
class SetMasterConnected:
    """The agent registered with a leading master, or lost its connection to it."""

    is_led: bool


@dataclass(frozen=True, slots=True)
class MasterLostSince:
    """Soft event: the agent has had no leading master since `since_ns`, or has one if it is 0."""

    since_ns: int


def decide_master_connected(state: State, command: SetMasterConnected, now_ns: int) -> Outcome:
    """Start, keep or clear the disconnect timer."""
    return Decision(soft=(MasterLostSince(0 if command.is_led else state.leaderless_ns or now_ns),))


def find_disconnect_kills(state: State, now_ns: int) -> dict[int, AcceptKill]:
    """Return kills for the tasks whose disconnect timeout has expired."""
    found = {}
    for launch, end_ns in _disconnect_deadlines(state):
        if end_ns <= now_ns:
            text = "the agent had no leading master for longer than the disconnect timeout"
            found[launch] = kill_of(state.tasks[launch], TaskReason.CUT_OFF, text)
    return found


def apply_master_lost(state: State, event: MasterLostSince) -> None:
    state.leaderless_ns = event.since_ns


def _disconnect_deadlines(state: State) -> Iterator[tuple[int, int]]:
    if not state.leaderless_ns:
        return
    for launch in state.live.values():
        record = state.tasks[launch]
        if record.description.cut_off_ns and not record.kill:
            yield launch, state.leaderless_ns + record.description.cut_off_ns
