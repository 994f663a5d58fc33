"""Matches launches to their framework's resource request, to find how long each one waited."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from master.allocator.demand import Demand, size_of
from master.core.allocation.demand_state import demand_of
from master.core.events import Event, TaskLaunched
from master.core.records import Agent
from master.core.state import State, charge
from protocol.constraints import is_admitted
from protocol.messages.values import Constraint
from protocol.model.ids import AgentId, FrameworkId

USAGE_VERSION = 2  # The log version from which waiting times and usage are recorded.
CONSTRAINT_BYTES_MAX = 64 << 10  # Per decision, which must fit in one log entry.

Wait = tuple[int, tuple[Constraint, ...]]  # Waiting time, and the constraints of the request.


def find_waits(state: State, events: Sequence[Event], now_ns: int) -> dict[int, Wait]:
    """Return the wait of each launch in a decision that serves a request, by launch number.

    A task group serves a request for its total size. Call this before the events are applied.
    """
    waits: dict[int, Wait] = {}
    queues: dict[object, Iterator[int]] = {}
    for group in _group_launches(events):
        first = group[0]
        demand = demand_of(state, FrameworkId(first.framework_id), first.role)
        if demand is None:
            continue
        amounts: dict[str, int] = {}
        for each in group:
            charge(amounts, each.description.resources.quantities)
        size = size_of(amounts)
        queue = queues.setdefault((first.role, size), iter(demand.waiting.get(size, ())))
        if (since_ns := next(queue, None)) is not None:
            agent = state.agents[AgentId(first.agent_id)]
            # 0 means "unknown" in the log.
            wait = max(1, now_ns - since_ns), _constraints_of(demand, amounts, agent)
            waits |= {each.launch: wait for each in group}
    return waits


def record_waits(state: State, events: list[Event], now_ns: int) -> None:
    """Add the waiting times and constraints to a decision's launches, if the log records them."""
    waits = find_waits(state, events, now_ns) if state.version >= USAGE_VERSION else {}
    left_bytes = CONSTRAINT_BYTES_MAX
    for index, event in enumerate(events if waits else ()):
        if isinstance(event, TaskLaunched) and event.launch in waits:
            waited_ns, constraints = waits[event.launch]
            left_bytes -= sum(map(_estimate_bytes, constraints))
            kept = constraints if left_bytes >= 0 else ()
            events[index] = replace(event, waited_ns=waited_ns, constraints=kept)


def oldest_request_by_role(state: State) -> dict[str, int]:
    """Return the request time of each role's oldest task that has not been launched."""
    oldest: dict[str, int] = {}
    for framework_id, by_role in state.soft.demands.items():
        suppressed = state.frameworks[framework_id].suppressed
        for role, demand in by_role.items():
            for waiting in () if role in suppressed else demand.waiting.values():
                if (since_ns := next(iter(waiting), None)) is not None:
                    oldest[role] = min(since_ns, oldest.get(role, since_ns))
    return oldest


def _group_launches(events: Sequence[Event]) -> Iterator[list[TaskLaunched]]:
    """Yield each task group, whose launches are consecutive, and each other launch alone."""
    group: list[TaskLaunched] = []
    for event in events:
        if isinstance(event, TaskLaunched):
            group.append(event)
            if len(group) >= event.description.group.size:
                yield group
                group = []


def _constraints_of(
    demand: Demand, amounts: dict[str, int], agent: Agent
) -> tuple[Constraint, ...]:
    """Return the constraints of the first open want of this size that admits the agent."""
    wants = (want for want, count in demand.all_left if count and want.amounts == amounts)
    admitting = (want for want in wants if is_admitted(want.constraints, agent.id, agent))
    return next((want.constraints for want in admitting), ())


def _estimate_bytes(constraint: Constraint) -> int:
    texts = (constraint.attribute, constraint.least, constraint.most, constraint.pattern)
    return 64 + sum(16 + len(text.encode()) for text in (*texts, *constraint.values))
