"""Predicts how a weight, quota or policy change would affect offers and tasks (`--plan`)."""

from dataclasses import replace

from master.core.decision_builder import OperatorReply
from master.core.records import Preemption, Task
from master.core.roles.preemption import find_next, unmet_requests
from master.core.settings import SECOND_NS, Settings
from master.core.state import State
from protocol.support.text import count_of

ROUNDS_MAX = 10  # Preemption rounds to simulate. Each takes about 8 ms with 5,000 agents.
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


def describe_change(closed: int, before: State, after: State, settings: Settings) -> OperatorReply:
    """Describe the offers that a change rescinds and the additional tasks that it would preempt.

    Both states must come from `copy_shares`, because the simulation modifies them.
    """
    anyway = {task.key: None for task in _simulate_preemption(before, settings)}
    preempted = [
        task.key for task in _simulate_preemption(after, settings) if task.key not in anyway
    ]
    text = f"changed; {count_of(closed, 'offer') if closed else 'no offer'} rescinded"
    if preempted:
        span_s = ROUNDS_MAX * settings.preemption_interval_ns // SECOND_NS
        names = ", ".join(preempted[:NAMED_MAX]) + (", …" if len(preempted) > NAMED_MAX else "")
        tasks = count_of(len(preempted), "task")
        text += f"; {tasks} preempted within {span_s} s: {names}"
    return OperatorReply(text)


def _simulate_preemption(state: State, settings: Settings) -> list[Task]:
    """Simulate the next preemption rounds and return their victims."""
    preempted: list[Task] = []
    waiting = list(unmet_requests(state))
    for round_ in range(ROUNDS_MAX if waiting else 0):
        now_ns = state.now_ns + round_ * settings.preemption_interval_ns
        found = find_next(state, settings, waiting, now_ns)
        if found is not None:
            role, victims = found
            preempted += victims.tasks
            preemption = Preemption(role, now_ns, victims.tasks[0].launch)
            state.soft.reclaims.update((task.key, preemption) for task in victims.tasks)
    return preempted
