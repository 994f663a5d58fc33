"""Predicts how a weight, quota or policy change would affect offers and tasks (`--plan`)."""

from dataclasses import replace

from master.core.decision_builder import Said
from master.core.records import Reclaim, Task
from master.core.roles.preemption import find_next, waiting_in
from master.core.settings import SECOND_NS, Settings
from master.core.state import State
from protocol.support.text import count_of

LOOKS_MAX = 10  # Preemption rounds to simulate. Each takes about 8 ms with 5,000 agents.
NAMED_MAX = 10


def copy_shares(state: State) -> State:
    """Return a shallow copy of the state with its own weights, quotas, policies and preemptions."""
    return replace(
        state,
        weights=dict(state.weights),
        quotas=dict(state.quotas),
        policies=dict(state.policies),
        soft=replace(state.soft, reclaims=dict(state.soft.reclaims)),
    )


def tell_change(closed: int, before: State, after: State, settings: Settings) -> Said:
    """Describe the offers that a change rescinds and the additional tasks that it would preempt.

    Both states must come from `copy_shares`, because the simulation modifies them.
    """
    anyway = {task.key: None for task in _foresee(before, settings)}
    going = [task.key for task in _foresee(after, settings) if task.key not in anyway]
    text = f"changed; {count_of(closed, 'offer') if closed else 'no offer'} rescinded"
    if going:
        span_s = LOOKS_MAX * settings.reclaim_look_ns // SECOND_NS
        names = ", ".join(going[:NAMED_MAX]) + (", …" if len(going) > NAMED_MAX else "")
        tasks = count_of(len(going), "task")
        text += f"; {tasks} preempted within {span_s} s: {names}"
    return Said(text)


def _foresee(state: State, settings: Settings) -> list[Task]:
    """Simulate the next preemption rounds and return their victims."""
    going: list[Task] = []
    waiting = list(waiting_in(state))
    for look in range(LOOKS_MAX if waiting else 0):
        now_ns = state.now_ns + look * settings.reclaim_look_ns
        found = find_next(state, settings, waiting, now_ns)
        if found is not None:
            role, victims = found
            going += victims.tasks
            reclaim = Reclaim(role, now_ns, victims.tasks[0].launch)
            state.soft.reclaims.update((task.key, reclaim) for task in victims.tasks)
    return going
