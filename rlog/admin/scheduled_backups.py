"""Back up a running member's log at an interval, and delete its oldest backups."""

import asyncio
import os
import re
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any, NamedTuple, TypeVar

import structlog

from protocol.errors import QuorateError
from rlog.admin.backup import BackupWriter, Header, check_backup, read_backup
from rlog.replicated_log import ReplicatedLog

log = structlog.get_logger()

READY_POLL_S = 1.0
RETRY_S = 60.0  # The delay after a failure, unless the interval is shorter.
COPIES_MAX = 5  # A copy restarts if a snapshot replaces the data that it is reading.
ENTRIES_BYTES = 256 << 10  # Read in one iteration of the event loop.
TIME_FORMAT = "%Y%m%dT%H%M%SZ"
SUFFIX = ".backup"

T = TypeVar("T")


class BackupPolicy(NamedTuple):
    """The directory, interval and retention of scheduled backups."""

    directory: str
    interval_s: float
    kept: int


class _Replaced(QuorateError):
    """The data that a copy was reading is no longer in the log."""


class BackupScheduler:
    """Copies this member's own log while the member is ready, so that no backup is stale.

    A file's name has the cluster's id and the member's address. Retention deletes only files with
    both, so members can share a directory, and a new cluster keeps the backups of an earlier one.
    """

    def __init__(
        self,
        replicated: ReplicatedLog,
        cluster: str,
        policy: BackupPolicy,
        is_ready: Callable[[], bool],
        clock_ns: Callable[[], int],
    ) -> None:
        self.policy = policy
        self.newest_ns = 0  # The time of the newest backup, or 0 if none is known.
        self.error = ""  # Why the latest attempt failed.
        self._log, self._cluster = replicated, cluster
        self._is_ready, self._clock_ns = is_ready, clock_ns
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        """Start the schedule. It continues from the newest backup in the directory."""
        self._task = asyncio.get_running_loop().create_task(self._run())

    async def stop(self) -> None:
        """Stop the schedule, and delete an unfinished backup."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])

    async def _run(self) -> None:
        while True:
            delay_s = READY_POLL_S
            if self._is_ready():
                try:
                    delay_s = await self._back_up_if_due()
                except (OSError, QuorateError) as error:
                    self.error, delay_s = str(error), min(RETRY_S, self.policy.interval_s)
                    log.error("the scheduled backup failed", reason=self.error, retry_s=delay_s)
            await asyncio.sleep(delay_s)

    async def _back_up_if_due(self) -> float:
        """Take a backup if one is due, and return the delay until the next check."""
        directory, interval_s, kept = self.policy
        prefix = re.sub(r"[^\w.-]", "_", f"{self._cluster}-{self._log.cluster_id}-{self._log.name}")
        found = await _in_thread(_prepare_directory, directory, prefix)
        now_ns = self._clock_ns()
        # A backup from the future was taken with a wrong clock, and must not delay the schedule.
        self.newest_ns = max((each for each in found if each <= now_ns), default=0)
        if (left_s := interval_s - (now_ns - self.newest_ns) / 1e9) > 0:
            return left_s
        stamp = datetime.fromtimestamp(now_ns // 10**9, UTC).strftime(TIME_FORMAT)
        path = os.path.join(directory, f"{prefix}-{stamp}{SUFFIX}")
        header = await self._copy_with_retries(path)
        await _in_thread(_verify, path)
        self.newest_ns, self.error = now_ns, ""
        log.info("backup written", path=path, index=header.committed)
        for stamp_ns in sorted(found, reverse=True)[kept - 1 :]:
            await _in_thread(os.unlink, found[stamp_ns])
        return 0

    async def _copy_with_retries(self, path: str) -> Header:
        for _ in range(COPIES_MAX):
            with suppress(_Replaced):
                return await self._copy(path)
            await asyncio.sleep(READY_POLL_S)
        raise QuorateError(f"the log was compacted {COPIES_MAX} times while it was copied")

    async def _copy(self, path: str) -> Header:
        source = self._log
        if (found := source.copy_snapshot(0)) is None:
            raise _Replaced
        header = Header(
            self._cluster, source.name, source.term, source.committed, self._clock_ns(), found[0]
        )
        writer = await _in_thread(BackupWriter, path, header)
        try:
            await self._copy_snapshot(header, writer)
            await self._copy_entries(header, writer)
            await _in_thread(writer.close)
        except BaseException:
            with suppress(OSError):
                writer.abandon()
            raise
        return header

    async def _copy_snapshot(self, header: Header, writer: BackupWriter) -> None:
        offset = 0
        while offset < header.snapshot.size:
            snapshot, chunk = self._log.copy_snapshot(offset) or (None, b"")
            if snapshot != header.snapshot or not chunk:
                raise _Replaced
            await _in_thread(writer.add_chunk, chunk)
            offset += len(chunk)

    async def _copy_entries(self, header: Header, writer: BackupWriter) -> None:
        first = header.snapshot.index + 1
        while first <= header.committed:
            entries = self._log.copy_entries(first, header.committed, ENTRIES_BYTES)
            if not entries:
                raise _Replaced
            await _in_thread(writer.add_entries, entries)
            first += len(entries)


async def _in_thread(function: Callable[..., T], *arguments: Any) -> T:
    """Run file I/O off the event loop. A cancellation waits for it, so no file is left in use."""
    running = asyncio.get_running_loop().run_in_executor(None, function, *arguments)
    try:
        return await asyncio.shield(running)
    except asyncio.CancelledError:
        with suppress(OSError, QuorateError):
            await running
        raise


def _prepare_directory(directory: str, prefix: str) -> dict[int, str]:
    """Create the directory, delete the member's unfinished files and list its backups by time."""
    os.makedirs(directory, mode=0o700, exist_ok=True)
    pattern = re.compile(rf"{re.escape(prefix)}-(\d{{8}}T\d{{6}}Z){re.escape(SUFFIX)}(\.part)?")
    found = {}
    for name in os.listdir(directory):
        match, path = pattern.fullmatch(name), os.path.join(directory, name)
        if match and match[2]:
            os.unlink(path)
        elif match:
            with suppress(ValueError):  # The digits are not a valid time.
                found[int(datetime.fromisoformat(match[1]).timestamp()) * 10**9] = path
    return found


def _verify(path: str) -> None:
    """Read a new backup back, and delete it if it is damaged. Raises: Malformed, OSError."""
    try:
        with open(path, "rb") as file:
            check_backup(read_backup(file))
    except QuorateError:
        os.unlink(path)
        raise
