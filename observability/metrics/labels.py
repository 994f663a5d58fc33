"""Bounds the number of distinct values of a metric label."""

from __future__ import annotations

OTHER = "other"


class LabelSet:
    """Keeps the first `names_max` label values and maps later ones to `other`.

    Users choose the names of roles and frameworks, so their number is otherwise unbounded.
    """

    def __init__(self, names_max: int) -> None:
        self._names_max = names_max
        self._known: dict[str, None] = {}

    def label(self, name: str) -> str:
        """Return the label value to use for `name`."""
        if name in self._known:
            return name
        if len(self._known) >= self._names_max:
            return OTHER
        self._known[name] = None
        return name
