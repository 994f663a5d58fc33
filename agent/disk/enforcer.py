"""Keeper: holds sandboxes and volumes to their sizes, by the kernel or by looking and ending."""

import os
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

import structlog

from agent.core.kills import AT_ONCE_NS
from agent.core.state import State, TaskRecord
from agent.disk.fs_quota import Fence, choose_fence
from agent.disk.unlinked import UnlinkedFiles
from agent.disk.usage import Taken, files_of, format_bytes, measure
from agent.paths import Paths
from protocol.messages.values import Volume

log = structlog.get_logger()

FULL_BYTES = 256 << 10  # so near to its limit a directory is full: files take whole blocks


@dataclass(frozen=True, slots=True)
class Excess:
    """A task that has more on disk than it may."""

    launch: int
    text: str


class DiskKeeper:
    """Knows what holds on this disk; its calls belong into threads but for `open`."""

    def __init__(self, paths: Paths) -> None:
        self._paths = paths
        self._fence: Fence | None = None
        self._others: dict[Path, Fence | None] = {}  # by the place of volumes on another disk

    @property
    def name(self) -> str:
        """How disk is limited, in a word for lists."""
        return f"disk:{self._fence.name if self._fence else 'measured'}"

    @property
    def is_enforced(self) -> bool:
        """Whether the kernel lets nothing grow beyond its limit."""
        return self._fence is not None and None not in self._others.values()

    def open(self) -> None:
        """Find out what holds here."""
        self._fence, reason = choose_fence(str(self._paths.work_dir))
        log.info("disk limits chosen", kind=self.name, reason=reason)
        for name, place in self._paths.disks.items():
            self._others[place], reason = choose_fence(str(place))
            log.info("disk limits chosen", disk=name, reason=reason)

    def make_directory(self, path: str) -> None:
        """Make a directory that can be limited. Raises: OSError."""
        fence = self._others.get(Path(path).parent, self._fence)
        if fence is None:
            os.mkdir(path, 0o755)
        else:
            fence.make(path)

    def limit_sandbox(self, path: str, launch: int, size_bytes: int) -> None:
        """Hold a sandbox to what its task may have on disk; 0: to nothing. Raises: OSError."""
        if self._fence is not None and size_bytes:
            self._fence.limit(path, _number_of(launch), size_bytes)

    def limit_volume(self, volume: Volume) -> None:
        """Hold a volume to its size, also another one than before. Raises: OSError."""
        path = self._paths.volume(volume.id, volume.number, volume.disk)
        fence = self._others.get(path.parent, self._fence)
        if fence is not None:
            number = _number_of(volume.number, is_volume=True)
            fence.limit(str(path), number, volume.size_bytes)

    def explain_end(self, record: TaskRecord) -> str:
        """Say that a task that failed had no room left; empty when it had, or nobody knows."""
        limit_bytes = disk_of(record)
        if self._fence is None or not limit_bytes:
            return ""
        try:
            path = self._sandbox_of(record)
            used_bytes = self._fence.used(path, _number_of(record.launch))
        except OSError:
            return ""
        if used_bytes + FULL_BYTES < limit_bytes:
            return ""
        return f"its disk was full: {format_bytes(used_bytes)} of {format_bytes(limit_bytes)} used"

    def find_excess(self, state: State, launches: tuple[int, ...]) -> Iterator[Excess]:
        """Look how much tasks have on disk; for where the kernel does not limit it."""
        volumes: dict[str, Taken] = {}
        unlinked = UnlinkedFiles()
        for launch in launches:
            record = state.tasks.get(launch)
            if record is None or record.is_ended:
                continue
            text = self._explain_sandbox(record, unlinked)
            text = text or self._explain_volumes(state, record, volumes, unlinked)
            if text:
                yield Excess(launch, text)

    def find_greediest(
        self,
        state: State,
        launches: tuple[int, ...],
        least: Taken,
        layers: Mapping[int, Collection[Path]],
    ) -> Excess | None:
        """Return who has most on disk beyond what was set aside for it, if it has at least this:
        bytes, or files where only these are short.

        `layers` are those that are there for nobody else: whoever ends leaves them, too.
        """
        greediest, most = None, least.size_bytes or least.files
        unlinked = UnlinkedFiles()
        sizes: dict[Path, Taken] = {}
        for launch in launches:
            record = state.tasks.get(launch)
            if record is None or record.is_ended:
                continue
            taken, limit_bytes = self._measure(record, unlinked), disk_of(record)
            for layer in layers.get(launch, ()):
                if layer not in sizes:
                    sizes[layer] = measure(str(layer))
                taken = taken.plus(sizes[layer])
            beyond = taken.size_bytes - limit_bytes
            if not least.size_bytes:
                beyond = taken.files - files_of(limit_bytes)
            if beyond >= most:
                greediest, most = record, beyond
        if greediest is None or (greediest.kill and greediest.kill.grace_ns <= AT_ONCE_NS):
            return None  # nobody, or it is being ended
        amount = format_bytes(most) if least.size_bytes else f"{most} files"
        limit_bytes = disk_of(greediest)
        beyond_text = (
            f"beyond its {format_bytes(limit_bytes)}" if limit_bytes else "without a limit"
        )
        text = f"the agent's disk was full, and it had most there: {amount} {beyond_text}"
        return Excess(greediest.launch, text)

    def _measure(self, record: TaskRecord, unlinked: UnlinkedFiles) -> Taken:
        """What a task has in its sandbox and in the files of its image."""
        sandbox, root = self._sandbox_of(record), str(self._paths.root(record.launch))
        pid = record.newest.pid
        volumes = tuple(f"{sandbox}/{mount.path}" for mount in record.description.volumes)
        taken = unlinked.below(pid, _names_of(sandbox), volumes).plus(measure(sandbox))
        if os.path.isdir(root):
            taken = taken.plus(measure(root)).plus(unlinked.on_root(pid))
        return taken

    def _explain_sandbox(self, record: TaskRecord, unlinked: UnlinkedFiles) -> str:
        limit_bytes = disk_of(record)
        if not limit_bytes:
            return ""
        excess = _compare(self._measure(record, unlinked), limit_bytes)
        return f"it had {excess}" if excess else ""

    def _explain_volumes(
        self,
        state: State,
        record: TaskRecord,
        sizes: dict[str, Taken],
        unlinked: UnlinkedFiles,
    ) -> str:
        """Say which volume that it writes to is too big; `sizes` are those measured before."""
        for mount in record.description.volumes:
            volume = state.volumes.get(mount.volume)
            if volume is None or mount.is_read_only:
                continue
            path = str(self._paths.volume(volume.id, volume.number, volume.disk))
            places = (f"{self._sandbox_of(record)}/{mount.path}", *_names_of(path))
            unnamed = unlinked.below(record.newest.pid, places)
            if volume.id not in sizes:
                sizes[volume.id] = measure(path)
            taken = sizes[volume.id].plus(unnamed)
            if excess := _compare(taken, volume.size_bytes):
                return f"volume {volume.id} had {excess}"
        return ""

    def _sandbox_of(self, record: TaskRecord) -> str:
        task = record.description.task_id
        return str(self._paths.sandbox(record.framework_id, task, record.launch))


def disk_of(record: TaskRecord) -> int:
    """What a task may have on disk beside its volumes; 0: as much as there is."""
    return record.description.resources.scalars.get("disk", 0)


def _names_of(path: str) -> tuple[str, str]:
    """A path as containers with files of their own know it, and as the others do."""
    return path, os.path.realpath(path)


def _compare(taken: Taken, limit_bytes: int) -> str:
    """Say what is more than there may be; empty when nothing is."""
    limit = format_bytes(limit_bytes)
    if taken.size_bytes > limit_bytes:
        return f"{format_bytes(taken.size_bytes)} on disk, more than its {limit}"
    files_max = files_of(limit_bytes)
    if taken.files > files_max:
        return f"{taken.files} files on disk, more than the {files_max} of its {limit}"
    return ""


def _number_of(number: int, *, is_volume: bool = False) -> int:
    """Launches and volumes are counted apart, and limited by one number."""
    return 2 * number + is_volume
