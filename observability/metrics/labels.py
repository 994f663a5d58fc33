"""Bounds the number of distinct values of a gauge's label."""

from __future__ import annotations

from collections.abc import Iterable

OTHER = "other"


class LabelSet:
    """Keeps up to `names_max` of the names that are in use, and maps the others to `other`.

    Users choose the names of roles and frameworks, so their number is otherwise unbounded.
    """

    def __init__(self, names_max: int) -> None:
        self._names_max = names_max
        self._known: dict[str, None] = {}

    def keep_only(self, names: Iterable[str]) -> None:
        """Free the places of all other names."""
        in_use = set(names)
        self._known = {name: None for name in self._known if name in in_use}

    def label(self, name: str) -> str:
        """Return the label value to use for `name`."""
        if name in self._known:
            return name
        if len(self._known) >= self._names_max:
            return OTHER
        self._known[name] = None
        return name
