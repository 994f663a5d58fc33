"""Parse and format the indexes of a job array."""

import itertools
import re
from collections.abc import Iterable, Sequence

from protocol.parsing.numbers import show

ELEMENTS_MAX = 100_000  # in one array
PARTS_MAX = 1000
_PART = re.compile(r"([0-9]{1,9})(?:\s*(?:-|\.\.)\s*([0-9]{1,9})(?:\s*:\s*([0-9]{1,9}))?)?")


def parse_array(text: str) -> Sequence[int]:
    """Return the ascending indexes of `1-100`, `0-90:10` or `1,4,7-9`. Raises: ValueError."""
    text = text.strip()
    if text.isdecimal():  # Other batch systems read this as one index, but it looks like a count.
        raise ValueError(
            f"{show(text)} is ambiguous; write 1-{text} for that many elements, or {text}-{text} "
            "for one element"
        )
    if text.count(",") >= PARTS_MAX:
        raise ValueError(f"the list has more than {PARTS_MAX} parts; use ranges or several jobs")
    ranges = [_parse_part(each.strip()) for each in text.split(",")]
    if (count := sum(map(len, ranges))) > ELEMENTS_MAX:
        raise ValueError(f"it has {count} elements; split it into arrays of {ELEMENTS_MAX} at most")
    if len(ranges) == 1:
        return ranges[0]
    indexes = sorted(itertools.chain(*ranges))
    if len(set(indexes)) < count:
        repeated = next(first for first, second in itertools.pairwise(indexes) if first == second)
        raise ValueError(f"the index {repeated} appears twice; remove one")
    return indexes


def format_indexes(indexes: Iterable[int]) -> str:
    """Return ascending indexes as `1,4,7-9`."""
    spans: list[list[int]] = []
    for index in indexes:
        if spans and spans[-1][1] == index - 1:
            spans[-1][1] = index
        else:
            spans.append([index, index])
    return ",".join(str(first) if first == last else f"{first}-{last}" for first, last in spans)


def _parse_part(part: str) -> range:
    if not (found := _PART.fullmatch(part)):
        raise ValueError(f"{show(part)} is not a range; write 1-100, 0-90:10 or 1,4,7-9")
    first, last, step = int(found[1]), int(found[2] or found[1]), int(found[3] or 1)
    if first > last or not step:
        raise ValueError(f"{show(part)} is empty; the range must ascend, with a step of 1 or more")
    return range(first, last + 1, step)
