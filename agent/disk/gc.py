"""Periodic disk maintenance: garbage collection, usage scans and recovery from a full disk."""

import asyncio
import os
from collections.abc import Callable, Collection
from pathlib import Path
from typing import NamedTuple, NoReturn

import structlog

from agent.checkpoint import CheckpointLoop
from agent.config import AgentConfig
from agent.core.kills import LimitExceeded
from agent.core.state import State
from agent.disk.checkpoint_reserve import CheckpointReserve
from agent.disk.enforcer import DiskEnforcer, Excess
from agent.metrics_hooks import AgentHooks
from agent.paths import Paths
from agent.tasks.provisioner import Provisioner
from agent.tasks.sandbox import collect_sandboxes, empty_sandboxes, free_sandboxes
from protocol.messages.values import TaskReason

log = structlog.get_logger()

COLLECT_S = 60.0
FULL_DISK_CHECK_S = 2.0  # Interval of the full-disk check, which costs two system calls.
ENDING_S, ENDING_POLLS_MAX = 0.1, 100  # Polling for the exit of a killed task.
CLOCK_NS = 1_000_000_000  # File timestamps may lag the clock by this much.
YOUNG_NS = 300 * 1_000_000_000  # Newer files are kept, because they may be about to be used.
BUSY_FACTOR = 20  # Scans take at most about 1/20 of the time.


class Removed(NamedTuple):
    """The amounts removed by one garbage collection."""

    sandboxes: int = 0
    layers: int = 0
    cached_bytes: int = 0


class GarbageCollector:
    """Removes old files, removes more when space is low, and kills tasks that fill the disk."""

    def __init__(
        self,
        config: AgentConfig,
        paths: Paths,
        provisioner: Provisioner,
        disk: DiskEnforcer,
        clock_ns: Callable[[], int],
    ) -> None:
        self._config = config
        self._paths = paths
        self._provisioner = provisioner
        self._disk = disk
        self._clock_ns = clock_ns

    async def collect(self, loop: CheckpointLoop, hooks: AgentHooks) -> NoReturn:
        """Collect garbage periodically."""
        running = asyncio.get_running_loop()
        while True:
            await asyncio.sleep(COLLECT_S)
            live = frozenset(loop.state.live.values())
            try:
                removed = await running.run_in_executor(None, self.collect_once, live)
            except Exception:
                log.exception("garbage collection failed")
                continue
            if any(removed):
                log.info("old files removed", **removed._asdict())
                hooks.sandboxes_removed(removed.sandboxes)

    def collect_once(self, live: Collection[int]) -> Removed:
        """Remove expired files. While space is low, also remove the least recently used ones."""
        now_ns = self._clock_ns()
        age_ns = int(self._config.sandbox_age_s * 1e9)
        image_age_ns = int(self._config.image_age_s * 1e9)
        young_ns = now_ns - YOUNG_NS
        sandboxes = len(collect_sandboxes(self._paths, live, now_ns, age_ns))
        images = self._provisioner.images
        layers = images.collect(live, min(now_ns - image_age_ns, young_ns), young_ns)
        cache = self._provisioner.cache
        cached_bytes = cache.shrink(cache.bytes_max, now_ns - image_age_ns)
        archives = self._provisioner.archives
        cached_bytes += archives.shrink(archives.bytes_max, now_ns - image_age_ns)
        if not self._is_short():
            return Removed(sandboxes, layers, cached_bytes)
        cached_bytes += cache.shrink(0) + archives.shrink(0)  # These are the cheapest to restore.
        if self._is_short():
            layers += images.collect(live, young_ns, young_ns)
        sandboxes += len(free_sandboxes(self._paths, live, young_ns, self._is_short))
        if self._is_short():
            log.warning("the disk is nearly full after garbage collection", **self._free_space())
        return Removed(sandboxes, layers, cached_bytes)

    async def watch_disk(self, loop: CheckpointLoop) -> None:
        """On disks without kernel quotas, periodically kill tasks that exceed their disk limit."""
        running = asyncio.get_running_loop()
        pause_s = self._config.disk_interval_s
        while not self._disk.is_enforced:
            await asyncio.sleep(pause_s)
            started_s = running.time()
            launches = tuple(loop.state.live.values())
            try:
                found = await running.run_in_executor(None, self._scan, loop, launches)
            except Exception:
                log.exception("disk usage scan failed")
                found = ()
            for excess in found:
                _end(loop, excess)
            elapsed_s = running.time() - started_s
            pause_s = max(self._config.disk_interval_s, BUSY_FACTOR * elapsed_s)

    async def watch_full_disk(self, loop: CheckpointLoop) -> NoReturn:
        """Periodically renew the checkpoint's reserve, and free space if the disk is full."""
        running = asyncio.get_running_loop()
        while True:
            started_s = running.time()
            # A newer sandbox may belong to a launch that is just starting.
            ended_until_ns = self._clock_ns() - CLOCK_NS
            launches = tuple(loop.state.live.values())
            try:
                excess = await running.run_in_executor(
                    None, self.free_full_disk, loop.state, launches, ended_until_ns
                )
            except Exception:
                log.exception("cannot free space on the full disk")
                excess = None
            pause_s = choose_pause_s(running.time() - started_s, has_ended=excess is not None)
            if excess is not None:
                _end(loop, excess)
                await _await_end(loop, excess.launch)
            await asyncio.sleep(pause_s)

    def free_full_disk(
        self, state: State, launches: tuple[int, ...], ended_until_ns: int
    ) -> Excess | None:
        """If the disk is full, delete unused images and cache entries, then ended tasks' files.

        Return the task to kill if that does not free enough space.
        """
        reserve = CheckpointReserve(self._paths)
        reserve.renew()
        if not reserve.is_short():
            return None
        if self._provisioner.free():
            log.warning("disk full; removed unused images and cache entries")
        if not reserve.is_short():
            return None
        emptied = empty_sandboxes(self._paths, launches, ended_until_ns, reserve.is_short)
        if emptied:
            log.warning("disk full; removed ended tasks' files except output", tasks=len(emptied))
        if not reserve.is_short():
            return None
        layers = self._find_own_layers(state, launches)
        return self._disk.find_largest_user(state, launches, reserve.find_short(), layers)

    def _find_own_layers(self, state: State, launches: tuple[int, ...]) -> dict[int, list[Path]]:
        """Return, for each task, the image layers that no other framework uses."""
        used = {launch: self._provisioner.images.layers_of(launch) for launch in launches}
        users: dict[Path, set[str]] = {}
        for launch, layers in used.items():
            for layer in layers if launch in state.tasks else ():
                users.setdefault(layer, set()).add(state.tasks[launch].framework_id)
        return {
            launch: [layer for layer in layers if len(users.get(layer, ())) == 1]
            for launch, layers in used.items()
        }

    def _scan(self, loop: CheckpointLoop, launches: tuple[int, ...]) -> tuple[Excess, ...]:
        return tuple(self._disk.find_excess(loop.state, launches))

    def _is_short(self) -> bool:
        space, headroom = self._free_space(), self._config.disk_headroom
        return (
            space["free_bytes"] < headroom * space["total_bytes"]
            or space["free_files"] < headroom * space["total_files"]  # Some file systems report 0.
        )

    def _free_space(self) -> dict[str, int]:
        found = os.statvfs(self._paths.work_dir)
        return {
            "free_bytes": found.f_bavail * found.f_frsize,
            "total_bytes": found.f_blocks * found.f_frsize,
            "free_files": found.f_favail,
            "total_files": found.f_files,
        }


def choose_pause_s(elapsed_s: float, *, has_ended: bool) -> float:
    """Return the pause after a full-disk check, which may itself take minutes.

    After a kill the pause is short, so that the killed task's files are deleted soon. Other tasks
    need that space.
    """
    return FULL_DISK_CHECK_S if has_ended else max(FULL_DISK_CHECK_S, BUSY_FACTOR * elapsed_s)


async def _await_end(loop: CheckpointLoop, launch: int) -> None:
    """Wait up to ten seconds for a task to end. The next check repeats the kill if needed."""
    for _ in range(ENDING_POLLS_MAX):
        if launch not in loop.state.live.values():
            return
        await asyncio.sleep(ENDING_S)


def _end(loop: CheckpointLoop, excess: Excess) -> None:
    log.warning("killing a task for its disk usage", launch=excess.launch, text=excess.text)
    command = LimitExceeded(excess.launch, TaskReason.DISK_LIMIT, excess.text)
    loop.submit(command, lambda reply: None)  # The next scan repeats a lost command.
