"""Quality of service: revocable tasks are held back, and then ended, when others suffer.

Pure: what is wrong comes in, what to do goes out.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

WHOLE = 1000
LEAST = 50  # thousandths of its cpus that a task is left
CALM_MIN = 3  # looks without trouble before it gets back more
PATIENCE = 4  # looks in trouble, held back as far as it goes, before one is ended
USING_MILLI = 10  # of a cpu; with less a borrower is in nobody's way but by its memory


@dataclass(frozen=True, slots=True)
class Borrower:
    """A revocable task that runs."""

    launch: int
    priority: int
    memory_bytes: int
    cpus_milli: int  # that it uses, held back as it is


@dataclass(frozen=True, slots=True)
class Trouble:
    """What is wrong, in words; empty: nothing. A critical one is not waited for."""

    cpu: str = ""
    memory: str = ""
    is_critical: bool = False

    @property
    def text(self) -> str:
        return self.cpu or self.memory


@dataclass(frozen=True, slots=True)
class Orders:
    """What each borrower is to have of its cpus, where that changes, and who is to end."""

    shares: Mapping[int, int] = field(default_factory=dict)  # launch → thousandths
    ended: int = 0
    text: str = ""


@dataclass(slots=True)
class Governor:
    """Holds all borrowers back alike: by half at each look in trouble, and back when it is over."""

    share: int = WHOLE
    _calm: int = 0
    _patience: int = 0
    _given: dict[int, int] = field(default_factory=dict)  # by launch, since this agent started

    def look(self, borrowers: Mapping[int, Borrower], trouble: Trouble) -> Orders:
        """Return what to do now."""
        self._given = {launch: self._given[launch] for launch in self._given if launch in borrowers}
        if not borrowers:
            self.share, self._calm, self._patience = WHOLE, 0, 0
            return Orders()
        ended = 0
        if trouble.text:
            self._calm = 0
            self._patience = self._patience + 1 if self.share == LEAST else 0
            self.share = max(LEAST, self.share // 2)
            if trouble.is_critical or self._patience >= PATIENCE:
                self._patience = 0
                ended = _choose(borrowers, by_memory=bool(trouble.memory))
        else:
            self._calm += 1
            self._patience = 0
            if self._calm >= CALM_MIN:
                self.share = min(WHOLE, self.share * 2)
        changed = {
            launch: self.share
            for launch in borrowers
            if launch != ended and self._given.get(launch) != self.share
        }
        self._given |= changed
        return Orders(changed, ended, trouble.text)


def _choose(borrowers: Mapping[int, Borrower], *, by_memory: bool) -> int:
    """Return who ends first: of the lowest priority, who holds most, or else the newest.

    0: none of them can be what is wrong.
    """

    def order(each: Borrower) -> tuple[int, int, int]:
        return each.priority, -each.memory_bytes if by_memory else 0, -each.launch

    suspects = [each for each in borrowers.values() if by_memory or each.cpus_milli >= USING_MILLI]
    return min(suspects, key=order).launch if suspects else 0
