"""Read usage history from a CSV file with the columns `time,name,resource,value`.

The optional columns `scheduler` and `role` tell apart the workloads that have the same name.
"""

import csv
import io
import math
import re
import sys
from collections import defaultdict
from collections.abc import Iterator
from functools import lru_cache
from itertools import islice

import numpy as np

from observability.capacity.series import HistoryError, Series, format_time
from observability.capacity.workloads import Workload, name_uniquely
from protocol.parsing.numbers import is_number, show
from protocol.parsing.resource_lists import canonical_name
from protocol.parsing.text_files import FileError, read_stream, read_text
from protocol.parsing.times import parse_time_ns

FILE_BYTES_MAX = 256 << 20  # About five million samples, which take 2 GiB to read.
COLUMNS = ("time", "name", "resource", "value")
OPTIONAL_COLUMNS = ("scheduler", "role")
TITLE_ROWS_MAX = 10  # Rows above the header, which spreadsheets and export tools add.
TIME_S_MAX = 10**10  # The year 2286. Larger numbers are probably milliseconds.
VALUE_MAX = 1e19
UNKNOWN_VALUES = frozenset({"", "nan", "na", "n/a", "#n/a", "null"})

_GROUPED = re.compile(r"[1-9][0-9]{0,2},[0-9]{3}")


def read_csv(path: str) -> list[Series]:
    """Return the series in a file, or in stdin if `path` is `-`. Raises: HistoryError."""
    source = "stdin" if path == "-" else path
    try:
        if path == "-":
            text = read_stream(sys.stdin.buffer, source, FILE_BYTES_MAX)
        else:
            text = read_text(path, FILE_BYTES_MAX)
    except FileError as error:
        raise HistoryError(str(error)) from None
    return parse_csv(text, source)


def parse_csv(text: str, source: str) -> list[Series]:
    """Return the series in CSV text, whose rows may be in any order. Raises: HistoryError."""
    samples: dict[tuple[tuple[str, str, str], str], dict[float, float]] = defaultdict(dict)
    delimiter = _find_delimiter(text)
    for line, (time, name, resource, value, scheduler, role) in _read_rows(text, delimiter, source):
        try:
            if not name or not resource:
                raise ValueError("the name or the resource is empty")
            time_s = _parse_time(time)
            if value.lower() in UNKNOWN_VALUES:
                continue
            amount = _parse_value(value, has_decimal_comma=delimiter != ",")
            by_time = samples[(scheduler, role, name), canonical_name(resource)]
            if by_time.setdefault(time_s, amount) != amount:
                raise ValueError(
                    f"{show(name)} has two values of {show(resource)} at {format_time(time_s)}; "
                    "keep one, or tell the workloads apart with the columns scheduler and role"
                )
        except ValueError as error:
            raise HistoryError(f"{source}: line {line}: {error}") from None
    if not samples:
        raise HistoryError(f"{source} has no samples; add rows of {','.join(COLUMNS)}")
    names, history = name_uniquely(Workload(*key) for key, _ in samples), []
    for (key, resource), by_time in sorted(samples.items()):
        times_s, values = np.array(sorted(by_time.items())).T
        history.append(Series(names[Workload(*key)], resource, times_s, values, Workload(*key)))
    return history


def _find_delimiter(text: str) -> str:
    lines = text[:4096].lower().split("\n")
    header = next((line for line in lines if all(each in line for each in COLUMNS)), "")
    return max(",;\t", key=header.count)


def _read_rows(text: str, delimiter: str, source: str) -> Iterator[tuple[int, list[str]]]:
    """Yield each row's line number and its cells of `COLUMNS` and `OPTIONAL_COLUMNS`."""
    reader = csv.reader(io.StringIO(text), delimiter=delimiter, skipinitialspace=True, strict=True)
    try:
        rows = (cells for row in reader if any(cells := [cell.strip() for cell in row]))
        headers = ([cell.lower() for cell in cells] for cells in islice(rows, TITLE_ROWS_MAX + 1))
        header = next((each for each in headers if all(each.count(c) == 1 for c in COLUMNS)), None)
        if header is None:
            first = text[:200].lstrip().partition("\n")[0]
            raise HistoryError(
                f"{source}: the first line must name each of the columns {','.join(COLUMNS)} "
                f"once, but it is {show(first)}"
            )
        positions = [header.index(column) for column in COLUMNS]
        optional = [header.index(each) if each in header else None for each in OPTIONAL_COLUMNS]
        for cells in rows:
            if len(cells) <= max(positions) or any(cells[len(header) :]):
                raise csv.Error(f"expected {len(header)} columns, but found {len(cells)}")
            given = ["" if each is None or each >= len(cells) else cells[each] for each in optional]
            yield reader.line_num, [cells[position] for position in positions] + given
    except csv.Error as error:
        raise HistoryError(f"{source}: line {reader.line_num}: {error}") from None


@lru_cache(maxsize=1 << 16)  # All series usually have the same times.
def _parse_time(text: str) -> float:
    if is_number(text):
        if float(text) > TIME_S_MAX:
            raise ValueError(f"the time {show(text)} is too large; use seconds, not milliseconds")
        return float(text)
    try:
        if text[:1].isdigit():
            return parse_time_ns(text, 0) / 1e9
    except ValueError as error:
        if "time zone" in str(error):
            raise
    raise ValueError(f"{show(text)} is not a time; use Unix seconds or 2026-01-31T12:00:00Z")


def _parse_value(text: str, *, has_decimal_comma: bool) -> float:
    if has_decimal_comma and _GROUPED.fullmatch(text):
        raise ValueError(f"the comma in {show(text)} is ambiguous; use a decimal point or no comma")
    number = text.replace(",", ".") if has_decimal_comma else text
    try:
        amount = float(number) if number.isascii() and "_" not in number else math.nan
    except ValueError:
        amount = math.nan
    if not 0 <= amount <= VALUE_MAX:
        raise ValueError(
            f"{show(text)} is not a valid value; use a number from 0 to {VALUE_MAX:g} without a "
            "unit, in cores or bytes"
        )
    return amount
