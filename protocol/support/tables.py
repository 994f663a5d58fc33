"""Render command-line tables that stay readable in 80 columns."""

import shutil
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from rich.console import Console
from rich.table import Table
from rich.text import Text

from protocol.support.text import escape

GAP = 2  # Spaces between columns.
SHRUNK_MIN = 9  # A shortened cell stays recognizable at this width.
PIPED_COLUMNS = 1000  # Width for piped output, so that ids are not shortened.


@dataclass(frozen=True, slots=True)
class Column:
    """A column's heading and cell formatter. If `shrinks`, its cells may be shortened."""

    title: str
    cell: Callable[[Any, int], str]  # Called with the row's view and the current time.
    is_number: bool = False
    shrinks: bool = False


def open_console() -> Console:
    """Return a console as wide as the terminal, or very wide if stdout is a pipe."""
    width = shutil.get_terminal_size((PIPED_COLUMNS, 25)).columns
    return Console(width=width, highlight=False)


def shorten(text: str, width: int) -> str:
    """Shorten `text` to `width` columns, keeping both ends, where ids differ."""
    if len(text) <= width:
        return text
    tail = (width - 1) // 2
    return f"{text[: width - 1 - tail]}…{text[len(text) - tail :]}"


def tabulate(
    columns: Sequence[Column],
    rows: Sequence[Sequence[str]],
    width: int,
    styles: Mapping[str, str] | None = None,
) -> Table:
    """Return a table that fits `width` if possible, shortening only columns that may shrink.

    `styles` maps a cell's text to its style.
    """
    rows = [["\n".join(map(escape, cell.split("\n"))) for cell in row] for row in rows]
    widths = _fit(columns, rows, width)
    styles = styles or {}
    table = Table(box=None, padding=(0, GAP, 0, 0), pad_edge=False, header_style="bold")
    for column, column_width in zip(columns, widths, strict=True):
        table.add_column(
            column.title,
            justify="right" if column.is_number else "left",
            no_wrap=True,
            width=column_width,
        )
    for row in rows:
        cells = [
            "\n".join(shorten(line, size) for line in cell.splitlines())
            for cell, size in zip(row, widths, strict=True)
        ]
        table.add_row(*[Text(cell, styles.get(cell, "")) for cell in cells])
    return table


def _fit(columns: Sequence[Column], rows: Sequence[Sequence[str]], width: int) -> list[int]:
    """Return the column widths, narrowing the widest shrinkable column until the table fits."""
    widths = [
        max(len(column.title), *(len(line) for row in rows for line in row[index].splitlines()), 0)
        for index, column in enumerate(columns)
    ]
    while sum(widths) + GAP * (len(columns) - 1) > width:
        free = [
            index
            for index, column in enumerate(columns)
            if column.shrinks and widths[index] > max(SHRUNK_MIN, len(column.title))
        ]
        if not free:
            break
        widest = max(free, key=lambda index: widths[index])
        widths[widest] -= 1
    return widths
