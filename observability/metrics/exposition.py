"""Renders metric families in the Prometheus text format, a slice at a time."""

from __future__ import annotations

from collections.abc import Iterable, Set
from dataclasses import dataclass, field

from prometheus_client.metrics_core import Metric

from observability.metrics.pacer import Pacer
from observability.metrics.tables import Labels, Table, escape_label

ROWS_PER_BATCH = 128
SAMPLES_PER_BATCH = 24
TEXTS_PER_BATCH = 32
CUMULATIVE = ("counter", "histogram", "summary")
TEXT_TYPES = (*CUMULATIVE, "gauge")


@dataclass(slots=True)
class Rendering:
    """One page in progress. A cumulative series that is not in `known` is shown as 0."""

    known: Set[str] | None  # None shows every value.
    pacer: Pacer = field(default_factory=Pacer)
    chunks: list[bytes] = field(default_factory=list)
    shown: set[str] = field(default_factory=set)  # The cumulative series on this page.

    def add(self, lines: Iterable[tuple[str, float]], *, is_cumulative: bool) -> None:
        """Append one line for each series and its value."""
        if is_cumulative:
            known = self.known
            lines = [(key, value if known is None or key in known else 0) for key, value in lines]
            self.shown.update(key for key, _ in lines)
        text = "".join([f"{series} {float(value)!r}\n" for series, value in lines])
        self.chunks.append(text.encode())

    def add_header(self, name: str, kind: str, text: str) -> None:
        escaped = text.replace("\\", r"\\").replace("\n", r"\n")
        self.chunks.append(f"# HELP {name} {escaped}\n# TYPE {name} {kind}\n".encode())


class _SeriesNames(dict[Labels, str]):
    """Caches the text of one table's series by their label values."""

    def __init__(self, name: str, labels: Labels) -> None:
        pairs = sorted((label, index) for index, label in enumerate(labels))
        inner = ",".join(f'{label}="{{{index}}}"' for label, index in pairs)
        self._template = name + "{{" + inner + "}}" if labels else name

    def __missing__(self, values: Labels) -> str:
        text = self[values] = self._template.format(*map(escape_label, values))
        return text


class TextRenderer:
    """Appends families to a `Rendering`. It keeps the text of series between pages."""

    def __init__(self) -> None:
        self._names: dict[str, _SeriesNames] = {}

    async def add_table(self, page: Rendering, table: Table) -> None:
        name = exposed_name(table)
        page.add_header(name, table.kind, table.text)
        if table.lines is not None:
            async for texts in page.pacer.batches(table.lines, TEXTS_PER_BATCH):
                page.chunks.append("".join(texts).encode())
            return
        names = self._names.setdefault(name, _SeriesNames(name, table.labels))
        count = 0
        async for rows in page.pacer.batches(table.rows, ROWS_PER_BATCH):
            lines = [(names[labels], value) for labels, value in rows]
            page.add(lines, is_cumulative=table.kind == "counter")
            count += len(rows)
        if len(names) > 2 * count:  # Most of the cached series have expired.
            names.clear()

    async def add_metric(self, page: Rendering, metric: Metric) -> None:
        kind = metric.type if metric.type in TEXT_TYPES else "untyped"
        created = f"{metric.name}_created"  # The text format has a separate gauge for these.
        values = [each for each in metric.samples if each.name != created]
        parts = [(exposed_name(metric), kind, values)]
        if len(values) < len(metric.samples):
            parts.append((created, "gauge", [e for e in metric.samples if e.name == created]))
        for name, part_kind, samples in parts:
            page.add_header(name, part_kind, metric.documentation)
            async for batch in page.pacer.batches(samples, SAMPLES_PER_BATCH):
                lines = [(_format_series(e.name, e.labels.items()), e.value) for e in batch]
                page.add(lines, is_cumulative=part_kind in CUMULATIVE)


def exposed_name(family: Table | Metric) -> str:
    """Return a family's name on the page."""
    kind = family.kind if isinstance(family, Table) else family.type
    return f"{family.name}_total" if kind == "counter" else family.name


def _format_series(name: str, labels: Iterable[tuple[str, str]]) -> str:
    pairs = ",".join(f'{label}="{escape_label(value)}"' for label, value in sorted(labels))
    return f"{name}{{{pairs}}}" if pairs else name
