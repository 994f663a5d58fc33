"""The QoS controller, which throttles and then evicts revocable tasks that cause interference.

It does no I/O: it takes observations and returns corrections.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

FULL_SHARE = 1000
SHARE_MIN = 50  # The lowest CPU share of a throttled task, in thousandths.
CALM_MIN = 3  # Rounds without interference before the share rises again.
EVICTION_ROUNDS = 4  # Rounds of interference at the lowest share before a task is evicted.
USING_MILLI = 10  # A task that uses fewer millicores than this is not evicted for CPU.


@dataclass(frozen=True, slots=True)
class RevocableTask:
    """A running revocable task."""

    launch: int
    priority: int
    memory_bytes: int
    cpus_milli: int  # Current usage, under any throttling.


@dataclass(frozen=True, slots=True)
class Interference:
    """Descriptions of CPU and memory interference, empty if none. Critical means evict now."""

    cpu: str = ""
    memory: str = ""
    is_critical: bool = False

    @property
    def text(self) -> str:
        return self.cpu or self.memory


@dataclass(frozen=True, slots=True)
class Corrections:
    """The changed CPU shares, and the launch to evict or 0."""

    shares: Mapping[int, int] = field(default_factory=dict)  # Launch → thousandths.
    ended: int = 0
    text: str = ""


@dataclass(slots=True)
class QosController:
    """Gives all revocable tasks one CPU share: halved on interference, doubled after it ends."""

    share: int = FULL_SHARE
    _calm: int = 0
    _rounds_at_minimum: int = 0
    _given: dict[int, int] = field(default_factory=dict)  # Launch → last share applied.

    def update(
        self, revocable: Mapping[int, RevocableTask], interference: Interference
    ) -> Corrections:
        """Return the corrections for one round of observations."""
        self._given = {launch: self._given[launch] for launch in self._given if launch in revocable}
        if not revocable:
            self.share, self._calm, self._rounds_at_minimum = FULL_SHARE, 0, 0
            return Corrections()
        ended = 0
        if interference.text:
            self._calm = 0
            self._rounds_at_minimum = self._rounds_at_minimum + 1 if self.share == SHARE_MIN else 0
            self.share = max(SHARE_MIN, self.share // 2)
            if interference.is_critical or self._rounds_at_minimum >= EVICTION_ROUNDS:
                self._rounds_at_minimum = 0
                ended = _choose(revocable, by_memory=bool(interference.memory))
        else:
            self._calm += 1
            self._rounds_at_minimum = 0
            if self._calm >= CALM_MIN:
                self.share = min(FULL_SHARE, self.share * 2)
        changed = {
            launch: self.share
            for launch in revocable
            if launch != ended and self._given.get(launch) != self.share
        }
        self._given |= changed
        return Corrections(changed, ended, interference.text)


def _choose(revocable: Mapping[int, RevocableTask], *, by_memory: bool) -> int:
    """Choose the launch to evict, or return 0 if no task can be the cause.

    The order is lowest priority, then highest memory usage if memory is short, then newest launch.
    """

    def order(each: RevocableTask) -> tuple[int, int, int]:
        return each.priority, -each.memory_bytes if by_memory else 0, -each.launch

    suspects = [each for each in revocable.values() if by_memory or each.cpus_milli >= USING_MILLI]
    return min(suspects, key=order).launch if suspects else 0
