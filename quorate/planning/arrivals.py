"""Decides when a recorded task is submitted in a replay: normally, when it was requested."""

from bisect import bisect_right
from collections import defaultdict

from msgspec.structs import replace

from master.core.settings import SECOND_NS
from master.history.records import AgentRecord, TaskRecord
from protocol.constraints import AGENT
from protocol.messages.values import Constraint
from protocol.resources import EMPTY, Resources
from quorate.planning.history import History
from quorate.planning.scenario import Scenario
from quorate.planning.scheduler import Unit

RACE_NS = SECOND_NS // 4  # Requests this close to each other may be served in either order.


class Arrivals:
    """Adjusts for two things that real frameworks do and the model's do not."""

    def __init__(self, history: History, scenario: Scenario) -> None:
        records = (each.record for each in history.tasks)
        self._prompt_ns = sorted(requested_ns_of(e) for e in records if 0 < e.waited_ns <= RACE_NS)
        # The times at which a role's reservations grew, by agent and role.
        self._reserved_ns: dict[tuple[str, str], list[int]] = defaultdict(list)
        before: dict[str, dict[str, Resources]] = {}
        for at_ns, agent in history.changes:
            if isinstance(agent, AgentRecord) and not scenario.removes(agent):
                earlier = before.get(agent.agent_id, agent.reserved)
                for role, resources in agent.reserved.items():
                    if not earlier.get(role, EMPTY).contains(resources):
                        self._reserved_ns[agent.agent_id, role].append(at_ns)
                before[agent.agent_id] = agent.reserved

    def of(self, unit: Unit) -> tuple[int, Unit]:
        """Return the time of submission, and the unit to submit."""
        first = unit[0]
        requested_ns = requested_ns_of(first)
        # A framework that reserved resources for the task launches it on that reservation.
        for role in first.reserved:
            reserved_ns = _last(self._reserved_ns[first.agent_id, role], first.launched_ns)
            if reserved_ns >= requested_ns:
                pinned = (Constraint(AGENT, (first.agent_id,)),)
                return reserved_ns, [replace(each, constraints=pinned) for each in unit]
        # A slightly later request can win, because a framework gets offers once it subscribes.
        winner_ns = _last(self._prompt_ns, requested_ns + RACE_NS)
        has_lost = first.waited_ns > RACE_NS and winner_ns > requested_ns
        return winner_ns + 1 if has_lost else requested_ns, unit


def requested_ns_of(record: TaskRecord) -> int:
    return record.launched_ns - record.waited_ns


def _last(times_ns: list[int], until_ns: int) -> int:
    """Return the last of the sorted times up to `until_ns`, or 0."""
    position = bisect_right(times_ns, until_ns)
    return times_ns[position - 1] if position else 0
