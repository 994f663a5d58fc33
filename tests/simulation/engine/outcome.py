"""The input and the result of one seed."""

from __future__ import annotations

import collections
from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class Shape:
    """How large a simulated cluster is."""

    masters: int = 3
    agents: int = 3
    schedulers: int = 2
    tasks: int = 25  # each scheduler


@dataclass(slots=True)
class Outcome:
    """What a seed did; `broken` is empty when every promise held."""

    seed: int
    broken: str = ""
    seen: collections.Counter[str] = field(default_factory=collections.Counter)
    messages: int = 0
    virtual_s: float = 0.0
    story: list[str] = field(default_factory=list)
