"""What the recorded workload would have experienced with other agents, quotas or weights."""

import dataclasses
from collections import Counter

from msgspec import Struct

from master.allocator.demand import Want
from protocol.constraints import is_admitted
from protocol.messages.values import TaskReason
from protocol.support.text import count_of
from quorate.planning.coverage import format_period
from quorate.planning.errors import PlanningError
from quorate.planning.history import History
from quorate.planning.measures import Measures, measure
from quorate.planning.replay import Timeline, recorded_timeline, replay
from quorate.planning.scenario import Scenario

# The unchanged replay counts as a match within these margins.
WAIT_PART = 0.1
WAIT_S = 1.0  # The model has no commit or network delays.
UTILIZATION = 0.02


class Simulation(Struct, frozen=True):
    """`replayed` has nothing changed, and `changed` is None for an empty scenario."""

    since_ns: int
    until_ns: int
    tasks: int  # The tasks that were launched in the period.
    recorded: Measures
    replayed: Measures
    changed: Measures | None
    is_match: bool  # `replayed` is close to `recorded`.
    reasons: list[str]


def simulate(history: History, scenario: Scenario | None = None) -> Simulation:
    """Replay the history through the master's core, unchanged and with the scenario's changes.

    Raises: PlanningError if the history has too little, or the scenario does not suit it.
    """
    scenario, period, whole = scenario or Scenario(), history.period, history
    history = dataclasses.replace(
        whole, tasks=[e for e in whole.tasks if not e.record.is_revocable]
    )
    launched = sum(each.record.launched_ns >= period.since_ns for each in history.tasks)
    if not launched:
        raise PlanningError(
            f"there is too little history: no task was launched {format_period(period)}; run some "
            f"tasks, or choose another period with --since. {' '.join(history.notes)}".rstrip(". ")
        )
    scenario.check_without(history.agents)
    changed = replay(history, scenario) if scenario else None
    unchanged = replay(history, Scenario())
    recorded = measure(recorded_timeline(history), period, is_recorded=True)
    replayed = measure(unchanged, period)
    is_match = _is_match(recorded, replayed)
    reasons = [
        *history.notes,
        _describe_match(recorded, is_match),
        *scenario.describe(history.agents, (each.record.role for each in history.tasks)),
        *_describe_obstacles(changed or unchanged),
        *_describe_omissions(whole),
    ]
    return Simulation(
        since_ns=period.since_ns,
        until_ns=period.until_ns,
        tasks=launched,
        recorded=recorded,
        replayed=replayed,
        changed=measure(changed, period) if changed else None,
        is_match=is_match,
        reasons=reasons,
    )


def _is_match(recorded: Measures, replayed: Measures) -> bool:
    for role, real in recorded.roles.items():
        model = replayed.roles[role]
        if model.never_started or model.mean_s is None:
            return False
        if real.mean_s is not None and abs(model.mean_s - real.mean_s) > max(
            WAIT_S, WAIT_PART * real.mean_s
        ):
            return False
    return all(
        abs((real or 0) - (replayed.utilization[name] or 0)) <= UTILIZATION
        for name, real in recorded.utilization.items()
    )


def _describe_match(recorded: Measures, is_match: bool) -> str:
    if not is_match:
        return (
            "With nothing changed, the replay differs from the recording, because real frameworks "
            "or placements differed from the model's. Compare a scenario with the replayed figures."
        )
    figures = "utilization" if recorded.waits.mean_s is None else "waits and utilization"
    return f"With nothing changed, the replay matches the recorded {figures}."


def _describe_obstacles(timeline: Timeline) -> list[str]:
    """Explain the tasks that never start and the resizes that fail."""
    texts = []
    agents = [agent for _, agent in timeline.agents]
    sizes = Counter(
        (run.task.record.resources, run.task.record.constraints)
        for run in timeline.runs
        if run.started_ns is None
    )
    unfit = sum(
        count
        for (resources, constraints), count in sizes.items()
        if not any(
            Want(resources.quantities, 1).fits(agent.resources.quantities)
            and is_admitted(constraints, agent.agent_id, agent)
            for agent in agents
        )
    )
    if unfit:
        texts.append(
            f"{count_of(unfit, 'task')} cannot start, because no agent has the required size and "
            "attributes."
        )
    if blocked := sizes.total() - unfit:
        texts.append(
            f"{count_of(blocked, 'task')} cannot start, because quotas, reservations or tasks that "
            "never end leave no room."
        )
    if sizes:
        texts.append("The waits leave out the tasks that never start.")
    if timeline.refused_resizes:
        texts.append(f"{count_of(timeline.refused_resizes, 'resize')} found no room.")
    return texts


def _describe_omissions(history: History) -> list[str]:
    """Name the parts of the recording that the replay cannot reproduce."""
    tasks, since_ns, texts = history.tasks, history.period.since_ns, []
    if revocable := sum(each.record.is_revocable for each in tasks):
        texts.append(f"The replay leaves out {count_of(revocable, 'revocable task')}.")
    if unknown := sum(e.record.launched_ns >= since_ns and not e.record.waited_ns for e in tasks):
        texts.append(
            f"The wait of {count_of(unknown, 'task')} is unknown, so the replay uses the launch as "
            "the arrival. Waits need a resource request and log version 2 (`quorate log upgrade`)."
        )
    ends = [each.task_end for each in tasks if each.task_end is not None]
    if preempted := sum(each.reason == TaskReason.PREEMPTED.name for each in ends):
        texts.append(
            f"The recording has {count_of(preempted, 'preempted task')}. The replay keeps the "
            "recorded run times and preempts no others."
        )
    return texts
