"""The recent usage samples of each container, and the rates derived from them."""

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, replace

from protocol.messages.values import ContainerUsage

SAMPLES_MAX = 24  # Per container: two minutes at the default sampling interval.
SECOND_NS = 1_000_000_000
MILLION = 1_000_000


@dataclass(frozen=True, slots=True)
class Rates:
    """A container's usage per second between its last two samples."""

    cpus_milli: int = 0
    read_bytes: int = 0
    written_bytes: int = 0
    throttled_millionths: int = 0  # Share of its runnable CFS periods that were throttled.
    received_bytes: int = 0
    sent_bytes: int = 0


class Series:
    """A ring buffer of usage samples for each launch."""

    def __init__(self) -> None:
        self._rings: dict[int, deque[ContainerUsage]] = {}
        self._disk_bytes: dict[int, int] = {}

    def __contains__(self, launch: int) -> bool:
        return launch in self._rings

    def __iter__(self) -> Iterator[int]:
        return iter(self._rings)

    def add(self, launch: int, usage: ContainerUsage) -> ContainerUsage:
        """Store and return a sample, completed with the sandbox's last measured size."""
        if disk_bytes := self._disk_bytes.get(launch):
            usage = replace(usage, disk_bytes=disk_bytes)
        ring = self._rings.get(launch)
        if ring is None:
            ring = self._rings[launch] = deque(maxlen=SAMPLES_MAX)
        ring.append(usage)
        return usage

    def set_disk_bytes(self, launch: int, disk_bytes: int) -> None:
        """Store the measured size of a sandbox."""
        if launch in self._rings:
            self._disk_bytes[launch] = disk_bytes

    def keep_only(self, launches: dict[int, ContainerUsage]) -> None:
        """Drop the samples of all other launches."""
        for launch in [launch for launch in self._rings if launch not in launches]:
            del self._rings[launch]
            self._disk_bytes.pop(launch, None)

    def samples_of(self, launch: int) -> tuple[ContainerUsage, ...]:
        """Return a launch's samples, oldest first."""
        return tuple(self._rings.get(launch, ()))

    def rates_of(self, launch: int) -> Rates:
        """Return a launch's usage rates, which are zero until it has two samples."""
        ring = self._rings.get(launch)
        if ring is None or len(ring) < 2:
            return Rates()
        before, now = ring[-2], ring[-1]
        passed_ns = now.stamp_ns - before.stamp_ns
        if passed_ns <= 0:  # The clock was set back.
            return Rates()
        periods = now.periods - before.periods
        throttled = now.throttled_periods - before.throttled_periods

        def rate(counted: int, counted_before: int) -> int:
            return max(0, counted - counted_before) * SECOND_NS // passed_ns

        return Rates(
            cpus_milli=max(0, now.cpu_ns - before.cpu_ns) * 1000 // passed_ns,
            read_bytes=rate(now.io_read_bytes, before.io_read_bytes),
            written_bytes=rate(now.io_write_bytes, before.io_write_bytes),
            received_bytes=rate(now.received_bytes, before.received_bytes),
            sent_bytes=rate(now.sent_bytes, before.sent_bytes),
            throttled_millionths=max(0, throttled) * MILLION // periods if periods > 0 else 0,
        )
