"""Stores how much of each container's usage was counted, so that a restarted agent continues."""

import asyncio
from pathlib import Path

import msgspec

from agent.usage.backlog import UsageBacklog
from agent.usage.workloads import COUNTERS, Counts, Workload, WorkloadMeter
from protocol.support.cache_file import CacheFile

PAUSE_S = 0.5  # Between two writes, so that a burst of exits does not slow the checkpoint's disk.


class _Progress(msgspec.Struct):
    names: tuple[str, ...]  # The order of the values in each `Counts`.
    stamp_ns: int
    counted: dict[int, Counts]
    unsent: list[tuple[Workload, Counts]]


class ProgressFile:
    """Saves a meter's baselines and a backlog's unsent growth shortly after each change."""

    def __init__(self, path: Path, meter: WorkloadMeter, backlog: UsageBacklog) -> None:
        self._file = CacheFile(path)
        self._meter = meter
        self._backlog = backlog
        self.changed = asyncio.Event()

    def load(self) -> bool:
        """Restore the meter and the backlog. Return False if the file is missing or unusable."""
        try:
            progress = msgspec.msgpack.decode(self._file.read(), type=_Progress)
        except msgspec.DecodeError:
            return False
        if progress.names != COUNTERS:
            return False
        self._meter.began_ns, self._meter.counted = progress.stamp_ns, progress.counted
        for workload, growth in progress.unsent:
            self._backlog.add(workload, growth)
        return True

    async def run(self) -> None:
        """Save the changes until this is cancelled, and then once more."""
        try:
            while await self.changed.wait():
                self.changed.clear()
                await self._file.save(self._encode())
                await asyncio.sleep(PAUSE_S)
        finally:
            self._file.write(self._encode())

    def _encode(self) -> bytes:
        unsent = [*self._backlog.unsent.items(), *self._meter.open_growth().items()]
        progress = _Progress(COUNTERS, self._meter.began_ns, self._meter.counted, unsent)
        return msgspec.msgpack.encode(progress)
