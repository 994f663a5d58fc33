"""The description of a dashboard. Its queries are plain PromQL without Grafana's variables."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Literal

RATE = "5m"  # The range that stands for Grafana's rate interval.
RANGE = "1h"  # The range that stands for the dashboard's whole time range.

Query = tuple[str, str]  # An expression and its legend.


@dataclass(frozen=True, slots=True)
class Panel:
    """One panel. A `stat` shows one current value, and a `bargauge` one for each series."""

    title: str
    description: str
    unit: str
    queries: tuple[Query, ...]
    kind: Literal["timeseries", "stat", "bargauge"] = "timeseries"


@dataclass(frozen=True, slots=True)
class Row:
    """A titled group of panels."""

    title: str
    panels: tuple[Panel, ...]


@dataclass(frozen=True, slots=True)
class Dashboard:
    """A dashboard. `name` is its file's name, and `span` its initial time range."""

    name: str
    title: str
    rows: tuple[Row, ...]
    span: str = "6h"

    def panels(self) -> Iterator[Panel]:
        """Yield the panels of all rows."""
        for row in self.rows:
            yield from row.panels


def graph(title: str, description: str, unit: str, queries: dict[str, str]) -> Panel:
    """Return a graph over time. `queries` maps each legend to its expression."""
    return Panel(title, description, unit, tuple((text, name) for name, text in queries.items()))


def stat(title: str, description: str, unit: str, expression: str) -> Panel:
    """Return a panel with one current value."""
    return Panel(title, description, unit, ((expression, ""),), "stat")


def bars(title: str, description: str, unit: str, legend: str, expression: str) -> Panel:
    """Return a panel with a bar for the current value of each series."""
    return Panel(title, description, unit, ((expression, legend),), "bargauge")


def quantile(fraction: float, histogram: str, *labels: str) -> str:
    """Return the query for a quantile of a histogram, with one series for each set of labels."""
    grouping = ", ".join(("le", *labels))
    return f"histogram_quantile({fraction}, sum by ({grouping}) (rate({histogram}_bucket[{RATE}])))"
