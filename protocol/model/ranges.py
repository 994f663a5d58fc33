"""Inclusive ranges of numbers, kept sorted and merged."""

from collections.abc import Iterable

Ranges = tuple[tuple[int, int], ...]


def merge_ranges(spans: Iterable[tuple[int, int]]) -> Ranges:
    """Return the same numbers in the fewest ranges, sorted."""
    merged: list[tuple[int, int]] = []
    for first, last in sorted(spans):
        if merged and first <= merged[-1][1] + 1:
            merged[-1] = (merged[-1][0], max(last, merged[-1][1]))
        else:
            merged.append((first, last))
    return tuple(merged)


def arrange_ranges(spans: Iterable[tuple[int, int]]) -> Ranges:
    """Sort ranges and join adjacent ones, but keep overlapping or reversed ranges as they are.

    Use this for untrusted input, so that validation can still reject such ranges.
    """
    arranged: list[tuple[int, int]] = []
    for first, last in sorted(spans):
        if arranged and arranged[-1][0] <= arranged[-1][1] == first - 1 and first <= last:
            arranged[-1] = (arranged[-1][0], last)
        else:
            arranged.append((first, last))
    return tuple(arranged)


def has_ranges(spans: Ranges, wanted: Ranges) -> bool:
    """Whether every wanted number is in the spans."""
    position = 0
    for first, last in wanted:
        while position < len(spans) and spans[position][1] < first:
            position += 1
        if position == len(spans) or first < spans[position][0] or last > spans[position][1]:
            return False
    return True


def remove_ranges(spans: Ranges, taken: Ranges) -> Ranges:
    """Return the spans without the numbers in `taken`, which they must contain."""
    rest: list[tuple[int, int]] = []
    position = 0
    for first, last in spans:
        begin = first
        while position < len(taken) and taken[position][0] <= last:
            if begin < taken[position][0]:
                rest.append((begin, taken[position][0] - 1))
            begin = taken[position][1] + 1
            position += 1
        if begin <= last:
            rest.append((begin, last))
    return tuple(rest)


def intersect_ranges(spans: Ranges, others: Ranges) -> Ranges:
    """Return the intersection of two sets of ranges."""
    both: list[tuple[int, int]] = []
    position = 0
    for first, last in spans:
        while position < len(others) and others[position][1] < first:
            position += 1
        at = position
        while at < len(others) and others[at][0] <= last:
            both.append((max(first, others[at][0]), min(last, others[at][1])))
            at += 1
    return tuple(both)


def first_of_ranges(spans: Ranges, count: int) -> Ranges:
    """Return the lowest `count` numbers, or all of them if there are fewer."""
    kept: list[tuple[int, int]] = []
    for first, last in spans:
        if count <= 0:
            break
        kept.append((first, min(last, first + count - 1)))
        count -= last - first + 1
    return tuple(kept)
