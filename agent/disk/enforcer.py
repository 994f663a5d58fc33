"""Enforces the disk limits of sandboxes and volumes, with kernel quotas or by periodic scans."""

import os
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

import structlog

from agent.containerizer.linux.temporary_dirs import TMP, VAR_TMP
from agent.core.kills import NO_GRACE_NS
from agent.core.state import State, TaskRecord
from agent.disk.fs_quota import DirectoryQuota, choose_quota
from agent.disk.unlinked import UnlinkedFiles
from agent.disk.usage import DiskUsage, format_bytes, inode_limit_of, measure
from agent.paths import Paths
from protocol.messages.values import Volume

log = structlog.get_logger()

FULL_BYTES = 256 << 10  # A directory this close to its limit counts as full, given block rounding.


@dataclass(frozen=True, slots=True)
class Excess:
    """A task that exceeds its disk limit, and the message for its status."""

    launch: int
    text: str


class DiskEnforcer:
    """Applies and checks disk limits. Except for `open`, call its methods in a thread."""

    def __init__(self, paths: Paths) -> None:
        self._paths = paths
        self._quota: DirectoryQuota | None = None
        # Volume directory of each additional disk → its quota mechanism.
        self._others: dict[Path, DirectoryQuota | None] = {}

    @property
    def name(self) -> str:
        """The enforcement mechanism, as it appears in the agent's isolation list."""
        return f"disk:{self._quota.name if self._quota else 'measured'}"

    @property
    def is_enforced(self) -> bool:
        """Whether kernel quotas enforce the limits on all disks."""
        return self._quota is not None and None not in self._others.values()

    def open(self) -> None:
        """Detect the quota mechanism of each disk."""
        self._quota, reason = choose_quota(str(self._paths.work_dir))
        log.info("disk limit mechanism selected", kind=self.name, reason=reason)
        for name, directory in self._paths.disks.items():
            self._others[directory], reason = choose_quota(str(directory))
            log.info("disk limit mechanism selected", disk=name, reason=reason)

    def make_directory(self, path: str) -> None:
        """Create a directory to which a quota can be applied.

        Raises: OSError.
        """
        quota = self._others.get(Path(path).parent, self._quota)
        if quota is None:
            os.mkdir(path, 0o755)
        else:
            quota.make(path)

    def limit_sandbox(self, path: str, launch: int, size_bytes: int) -> None:
        """Limit a sandbox to `size_bytes`. A size of 0 means no limit.

        Raises: OSError.
        """
        if self._quota is not None and size_bytes:
            self._quota.limit(path, _number_of(launch), size_bytes)

    def limit_volume(self, volume: Volume) -> None:
        """Set or change the limit of a volume.

        Raises: OSError.
        """
        path = self._paths.volume(volume.id, volume.number, volume.disk)
        quota = self._others.get(path.parent, self._quota)
        if quota is not None:
            number = _number_of(volume.number, is_volume=True)
            quota.limit(str(path), number, volume.size_bytes)

    def explain_end(self, record: TaskRecord) -> str:
        """Return a message if a failed task had reached its disk quota, and otherwise ""."""
        limit_bytes = disk_of(record)
        if self._quota is None or not limit_bytes:
            return ""
        try:
            path = self._sandbox_of(record)
            used_bytes = self._quota.used(path, _number_of(record.launch))
        except OSError:
            return ""
        if used_bytes + FULL_BYTES < limit_bytes:
            return ""
        return f"disk quota reached: {format_bytes(used_bytes)} of {format_bytes(limit_bytes)} used"

    def find_excess(self, state: State, launches: tuple[int, ...]) -> Iterator[Excess]:
        """Scan the tasks' files and yield the violations. This is for disks without quotas."""
        volumes: dict[str, DiskUsage] = {}
        unlinked = UnlinkedFiles()
        for launch in launches:
            record = state.tasks.get(launch)
            if record is None or record.is_ended:
                continue
            text = self._explain_sandbox(record, unlinked)
            text = text or self._explain_volumes(state, record, volumes, unlinked)
            if text:
                yield Excess(launch, text)

    def find_largest_user(
        self,
        state: State,
        launches: tuple[int, ...],
        minimum: DiskUsage,
        layers: Mapping[int, Collection[Path]],
    ) -> Excess | None:
        """Return the task that is furthest over its disk allocation, if by at least `minimum`.

        Tasks are compared by bytes, or by inodes if only inodes are short. `layers` lists the image
        layers that count toward each task, because ending the task would free them.
        """
        largest, most = None, minimum.size_bytes or minimum.files
        unlinked = UnlinkedFiles()
        sizes: dict[Path, DiskUsage] = {}
        for launch in launches:
            record = state.tasks.get(launch)
            if record is None or record.is_ended:
                continue
            usage, limit_bytes = self._measure(record, unlinked), disk_of(record)
            for layer in layers.get(launch, ()):
                if layer not in sizes:
                    sizes[layer] = measure(str(layer))
                usage = usage.plus(sizes[layer])
            beyond = usage.size_bytes - limit_bytes
            if not minimum.size_bytes:
                beyond = usage.files - inode_limit_of(limit_bytes)
            if beyond >= most:
                largest, most = record, beyond
        if largest is None or (largest.kill and largest.kill.grace_ns <= NO_GRACE_NS):
            return None  # No task qualifies, or it is already being killed.
        amount = format_bytes(most) if minimum.size_bytes else f"{most} files"
        limit_bytes = disk_of(largest)
        beyond_text = (
            f"beyond its {format_bytes(limit_bytes)}" if limit_bytes else "without a limit"
        )
        text = f"the agent's disk was full, and this task used the most: {amount} {beyond_text}"
        return Excess(largest.launch, text)

    def _measure(self, record: TaskRecord, unlinked: UnlinkedFiles) -> DiskUsage:
        """Return the usage of a task's sandbox, and of its writable layer or its /tmp."""
        sandbox, root = self._sandbox_of(record), str(self._paths.root(record.launch))
        pid = record.newest.pid
        has_root, has_image = os.path.isdir(root), bool(record.description.container.image.name)
        volumes = tuple(os.path.join(sandbox, mount.path) for mount in record.description.volumes)
        temporary = (TMP, VAR_TMP) if has_root and not has_image else ()
        usage = unlinked.below(pid, (*_names_of(sandbox), *temporary), volumes)
        usage = usage.plus(measure(sandbox))
        if has_root:
            usage = usage.plus(measure(root))
        return usage.plus(unlinked.on_root(pid)) if has_root and has_image else usage

    def _explain_sandbox(self, record: TaskRecord, unlinked: UnlinkedFiles) -> str:
        limit_bytes = disk_of(record)
        if not limit_bytes:
            return ""
        excess = _compare(self._measure(record, unlinked), limit_bytes)
        return f"the task had {excess}" if excess else ""

    def _explain_volumes(
        self,
        state: State,
        record: TaskRecord,
        sizes: dict[str, DiskUsage],
        unlinked: UnlinkedFiles,
    ) -> str:
        """Return a message if a writable volume is over its size. `sizes` caches the scans."""
        for mount in record.description.volumes:
            volume = state.volumes.get(mount.volume)
            if volume is None or mount.is_read_only:
                continue
            path = str(self._paths.volume(volume.id, volume.number, volume.disk))
            directories = (os.path.join(self._sandbox_of(record), mount.path), *_names_of(path))
            unnamed = unlinked.below(record.newest.pid, directories)
            if volume.id not in sizes:
                sizes[volume.id] = measure(path)
            usage = sizes[volume.id].plus(unnamed)
            if excess := _compare(usage, volume.size_bytes):
                return f"volume {volume.id} had {excess}"
        return ""

    def _sandbox_of(self, record: TaskRecord) -> str:
        task = record.description.task_id
        return str(self._paths.sandbox(record.framework_id, task, record.launch))


def disk_of(record: TaskRecord) -> int:
    """Return a task's disk limit, excluding its volumes. 0 means no limit."""
    return record.description.resources.scalars.get("disk", 0)


def _names_of(path: str) -> tuple[str, str]:
    """Return a path as seen with an image root and as seen on the host, with symlinks resolved."""
    return path, os.path.realpath(path)


def _compare(usage: DiskUsage, limit_bytes: int) -> str:
    """Return a message if `usage` exceeds the byte or inode limit, and otherwise ""."""
    limit = format_bytes(limit_bytes)
    if usage.size_bytes > limit_bytes:
        return f"{format_bytes(usage.size_bytes)} on disk, more than its {limit}"
    files_max = inode_limit_of(limit_bytes)
    if usage.files > files_max:
        return f"{usage.files} files on disk, more than the {files_max} allowed for {limit}"
    return ""


def _number_of(number: int, *, is_volume: bool = False) -> int:
    """Map launch numbers and volume numbers to one space of quota ids."""
    return 2 * number + is_volume
