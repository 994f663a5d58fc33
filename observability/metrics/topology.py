"""Capacity, allocation and usage per agent, rack and zone."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from itertools import chain

from observability.metrics.tables import (
    Amounts,
    Labels,
    Row,
    Table,
    amount_in_units,
    escape_label,
    resource_rows,
)
from observability.metrics.usage import MILLION, AgentReport

AGENT_LABELS = ("agent", "hostname", "zone", "rack", "state")
TEXTS = {
    "capacity": "Resources of the {} that tasks hold or can get.",
    "allocated": "Resources allocated to tasks in the {}.",
    "used": "Cores and working-set memory that containers use in the {}.",
}


class AgentSeries:
    """The series of one agent with their text, which is reused until the agent changes."""

    __slots__ = ("allocated", "capacity", "info", "label", "lines")

    def __init__(self, info: Labels, capacity: Amounts, allocated: Amounts) -> None:
        """`info` holds the values of `AGENT_LABELS`."""
        self.info, self.capacity = info, capacity
        self.allocated = {**dict.fromkeys(capacity, 0), **allocated}
        agent, hostname, zone, rack, state = map(escape_label, info)
        self.label = f'agent="{agent}"'
        location = f'hostname="{hostname}",rack="{rack}",state="{state}",zone="{zone}"'
        self.lines = (
            f"quorate_agent_info{{{self.label},{location}}} 1.0\n",
            self._format("capacity", capacity),
            self._format("allocated", self.allocated),
        )

    def format_used(self, used: AgentReport) -> str:
        """Return the text of the agent's usage series."""
        return (
            f'quorate_agent_used{{{self.label},resource="cpus"}} {used.cpus_micro / MILLION}\n'
            f'quorate_agent_used{{{self.label},resource="mem"}} {used.working_set_bytes}.0\n'
        )

    def _format(self, kind: str, amounts: Amounts) -> str:
        start = f"quorate_agent_{kind}{{{self.label}"
        return "".join([start + _format_amount(*each) for each in amounts.items()])


@lru_cache(maxsize=4096)  # Most agents have the same amounts.
def _format_amount(resource: str, amount: int) -> str:
    return f',resource="{escape_label(resource)}"}} {amount_in_units(resource, amount)!r}\n'


@dataclass(slots=True)
class Place:
    """The sums over the agents of a rack or a zone."""

    capacity: dict[str, int] = field(default_factory=dict)
    allocated: dict[str, int] = field(default_factory=dict)
    cpus_micro: int = 0
    working_set_bytes: int = 0


@dataclass(slots=True)
class Topology:
    """One survey of all agents."""

    agents: list[AgentSeries] = field(default_factory=list)
    reports: list[AgentReport | None] = field(default_factory=list)  # One for each agent.
    racks: dict[Labels, Place] = field(default_factory=dict)  # By zone and rack.
    zones: dict[Labels, Place] = field(default_factory=dict)
    # The text of the agents' four families, with one item for each batch of agents.
    texts: tuple[list[str], ...] = field(default_factory=lambda: ([], [], [], []))

    def add_agents(self, batch: Sequence[tuple[AgentSeries, AgentReport | None]]) -> None:
        """Add agents with their latest usage, and render their series."""
        self.agents += [series for series, _ in batch]
        self.reports += [report for _, report in batch]
        *unchanging, used = self.texts
        for index, texts in enumerate(unchanging):
            texts.append("".join([series.lines[index] for series, _ in batch]))
        used.append("".join([series.format_used(report) for series, report in batch if report]))

    def used(self) -> Iterator[tuple[AgentSeries, AgentReport]]:
        """Yield the agents that have reported their usage."""
        pairs = zip(self.agents, self.reports, strict=True)
        return ((series, report) for series, report in pairs if report is not None)


def topology_tables(topology: Topology) -> Iterator[Table]:
    """Yield the families of agents, racks and zones."""
    yield from _agent_tables(topology)
    yield from _tables("rack", ("zone", "rack"), _place_rows(topology.racks))
    yield from _tables("zone", ("zone",), _place_rows(topology.zones))


def _agent_tables(topology: Topology) -> Iterator[Table]:
    agents = topology.agents
    text = "1 for each agent, with its location and state."
    info = ((each.info, 1) for each in agents)
    info_lines, *lines = topology.texts
    yield Table("quorate_agent_info", text, AGENT_LABELS, info, lines=info_lines)
    rows = (
        chain.from_iterable(resource_rows(each.info[:1], each.capacity) for each in agents),
        chain.from_iterable(resource_rows(each.info[:1], each.allocated) for each in agents),
        chain.from_iterable(_used_rows(each.info[:1], used) for each, used in topology.used()),
    )
    for table, of_table in zip(_tables("agent", ("agent",), rows), lines, strict=True):
        yield table._replace(lines=of_table)


def _used_rows(labels: Labels, used: Place | AgentReport) -> tuple[Row, Row]:
    cpus = used.cpus_micro / MILLION
    return ((*labels, "cpus"), cpus), ((*labels, "mem"), used.working_set_bytes)


def _place_rows(places: dict[Labels, Place]) -> Sequence[Iterator[Row]]:
    items = places.items()
    return (
        chain.from_iterable(resource_rows(labels, each.capacity) for labels, each in items),
        chain.from_iterable(
            resource_rows(labels, dict.fromkeys(each.capacity, 0) | each.allocated)
            for labels, each in items
        ),
        chain.from_iterable(_used_rows(labels, each) for labels, each in items),
    )


def _tables(level: str, labels: Labels, rows: Sequence[Iterator[Row]]) -> Iterator[Table]:
    for (kind, text), of_kind in zip(TEXTS.items(), rows, strict=True):
        yield Table(f"quorate_{level}_{kind}", text.format(level), (*labels, "resource"), of_kind)
