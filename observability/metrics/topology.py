"""Capacity, allocation and usage per agent, rack and zone."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import chain

from observability.metrics.tables import Amounts, Labels, Row, Table, resource_rows
from observability.metrics.usage import MILLION

AGENT_LABELS = ("agent", "hostname", "zone", "rack", "state")
TEXTS = {
    "capacity": "Resources of the {} that tasks hold or can get.",
    "allocated": "Resources allocated to tasks in the {}.",
    "used": "Cores and working-set memory that containers use in the {}.",
}


class AgentSeries:
    """The rows of one agent, which are reused until its allocation or its state changes."""

    __slots__ = ("allocated_rows", "capacity_rows", "cpus_labels", "info", "mem_labels")

    def __init__(self, info: Labels, capacity: Amounts, allocated: Amounts) -> None:
        """`info` holds the values of `AGENT_LABELS`."""
        self.info = info
        self.capacity_rows = resource_rows(info[:1], capacity)
        self.allocated_rows = resource_rows(info[:1], {**dict.fromkeys(capacity, 0), **allocated})
        self.cpus_labels, self.mem_labels = (info[0], "cpus"), (info[0], "mem")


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
    # The usage of each agent that has reported: its series, microcores and working set.
    used: list[tuple[AgentSeries, int, int]] = field(default_factory=list)
    racks: dict[Labels, Place] = field(default_factory=dict)  # By zone and rack.
    zones: dict[Labels, Place] = field(default_factory=dict)


def topology_tables(topology: Topology) -> Iterator[Table]:
    """Yield the families of agents, racks and zones."""
    agents = topology.agents
    text = "1 for each agent, with its location and state."
    yield Table("quorate_agent_info", text, AGENT_LABELS, ((each.info, 1) for each in agents))
    yield from _tables(
        "agent",
        ("agent",),
        (
            chain.from_iterable(each.capacity_rows for each in agents),
            chain.from_iterable(each.allocated_rows for each in agents),
            chain.from_iterable(
                ((each.cpus_labels, cpus_micro / MILLION), (each.mem_labels, memory_bytes))
                for each, cpus_micro, memory_bytes in topology.used
            ),
        ),
    )
    yield from _tables("rack", ("zone", "rack"), _place_rows(topology.racks))
    yield from _tables("zone", ("zone",), _place_rows(topology.zones))


def _place_rows(places: dict[Labels, Place]) -> Sequence[Iterator[Row]]:
    items = places.items()
    return (
        chain.from_iterable(resource_rows(labels, each.capacity) for labels, each in items),
        chain.from_iterable(
            resource_rows(labels, dict.fromkeys(each.capacity, 0) | each.allocated)
            for labels, each in items
        ),
        chain.from_iterable(
            (
                ((*labels, "cpus"), each.cpus_micro / MILLION),
                ((*labels, "mem"), each.working_set_bytes),
            )
            for labels, each in items
        ),
    )


def _tables(level: str, labels: Labels, rows: Sequence[Iterator[Row]]) -> Iterator[Table]:
    for (kind, text), of_kind in zip(TEXTS.items(), rows, strict=True):
        yield Table(f"quorate_{level}_{kind}", text.format(level), (*labels, "resource"), of_kind)
