"""Render command-line tables that stay readable in 80 columns."""

import shutil
import sys
import unicodedata
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from itertools import zip_longest
from typing import Any

from protocol.support.colors import paint, supports_colors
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


def terminal_width() -> int:
    """Return the width of the terminal, or a very large width if stdout is a pipe."""
    return shutil.get_terminal_size((PIPED_COLUMNS, 25)).columns


def print_table(
    columns: Sequence[Column],
    items: Sequence[Any],
    now_ns: int = 0,
    styles: Mapping[str, str] | None = None,
) -> None:
    """Print one row for each item on stdout. `styles` maps a cell's text to its colour."""
    rows = [[column.cell(item, now_ns) for column in columns] for item in items]
    colors = (styles or {}) if supports_colors(sys.stdout) else None
    sys.stdout.write(format_table(columns, rows, terminal_width(), colors))


def shorten(text: str, width: int) -> str:
    """Shorten `text` to `width` columns, keeping both ends, where ids differ."""
    if len(text) <= width:
        return text
    tail = (width - 1) // 2
    return f"{text[: width - 1 - tail]}…{text[len(text) - tail :]}"


def format_table(
    columns: Sequence[Column],
    rows: Sequence[Sequence[str]],
    width: int,
    styles: Mapping[str, str] | None = None,
) -> str:
    """Return a table that fits `width` if possible, shortening only columns that may shrink.

    `styles` maps a cell's text to its colour. If it is None, the table has no escape sequences.
    """
    lines = [
        [escape(cell) for cell in line]
        for row in rows
        for line in zip_longest(*(cell.split("\n") for cell in row), fillvalue="")
    ]
    widths = _fit(columns, lines, width)

    def format_line(cells: Sequence[str], style_of: Callable[[str], str]) -> str:
        padded = []
        for cell, column, size in zip(cells, columns, widths, strict=True):
            text = shorten(cell, size)
            padding = " " * (size - _measure(text))
            text = text if styles is None else paint(text, style_of(cell))
            padded.append(padding + text if column.is_number else text + padding)
        return (" " * GAP).join(padded).rstrip() + "\n"

    heading = format_line([column.title for column in columns], lambda _: "bold")
    return heading + "".join(
        format_line(line, lambda cell: (styles or {}).get(cell, "")) for line in lines
    )


def _measure(text: str) -> int:
    """Return the number of terminal columns that the text fills."""
    if text.isascii():
        return len(text)
    return sum(1 + (unicodedata.east_asian_width(each) in ("W", "F")) for each in text)


def _fit(columns: Sequence[Column], rows: Sequence[Sequence[str]], width: int) -> list[int]:
    """Return the column widths, narrowing the widest shrinkable column until the table fits."""
    widths = [
        max(len(column.title), *(_measure(row[index]) for row in rows), 0)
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
