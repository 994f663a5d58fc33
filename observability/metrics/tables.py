"""Metric families as plain rows, which render several times faster than the library's samples."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache
from typing import Literal, NamedTuple

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from observability.metrics.pacer import Pacer
from protocol.resources import kind_of

Labels = tuple[str, ...]
Row = tuple[Labels, float]
Amounts = Mapping[str, int]


class Table(NamedTuple):
    """A gauge or counter family. `rows` is read once, and the event loop may run meanwhile."""

    name: str
    text: str
    labels: Labels
    rows: Iterable[Row]
    kind: Literal["gauge", "counter"] = "gauge"
    # The rows of a gauge as text, from a collector that keeps it between scrapes.
    lines: Iterable[str] | None = None


class TableCollector(Collector):
    """A collector of families that may have many series."""

    @abstractmethod
    def families(self) -> Iterator[Table | Metric]:
        """Yield the families. The event loop may run between two of them."""

    async def before_scrape(self, pacer: Pacer) -> None:
        """Do any long computation that `families` needs."""

    async def after_scrape(self) -> None:
        """Act on a rendered page before it is sent."""

    def collect(self) -> Iterator[Metric]:
        for each in self.families():
            if isinstance(each, Table):
                shape = GaugeMetricFamily if each.kind == "gauge" else CounterMetricFamily
                family = shape(each.name, each.text, labels=each.labels)
                for labels, value in each.rows:
                    family.add_metric(labels, value)
                yield family
            else:
                yield each


def escape_label(value: str) -> str:
    """Return a label value as it stands between quotes in the text format."""
    return value.replace("\\", r"\\").replace("\n", r"\n").replace('"', r"\"")


@lru_cache(maxsize=1024)
def _divisor_of(resource: str) -> int:
    return 1 if kind_of(resource) == "size" else 1000


def amount_in_units(resource: str, amount: int) -> float:
    """Convert an amount to Prometheus base units: cores, bytes or whole items."""
    return amount / _divisor_of(resource)


def resource_rows(labels: Labels, amounts: Amounts) -> list[Row]:
    """Return one row per resource, whose name is the last label."""
    return [((*labels, name), amount / _divisor_of(name)) for name, amount in amounts.items()]


def summed_rows(entries: Iterable[tuple[Labels, Amounts]]) -> list[Row]:
    """Return one row per label set and resource, summing entries with the same labels."""
    sums: dict[Labels, int] = {}
    for labels, amounts in entries:
        for resource, amount in amounts.items():
            key = (*labels, resource)
            sums[key] = sums.get(key, 0) + amount
    return [(key, amount_in_units(key[-1], amount)) for key, amount in sums.items()]
