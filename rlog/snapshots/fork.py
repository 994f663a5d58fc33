"""Serialize a large state in a forked child while the parent keeps changing it.

The child sees the state as of the fork, which costs the parent a few milliseconds per 100 MB of
memory. The child writes the dump to a pipe and exits. It touches no file, database or event loop,
so its failure costs only this one snapshot.
"""

import asyncio
import ctypes
import fcntl
import gc
import os
import signal
import struct
from collections import deque
from collections.abc import Callable
from typing import NoReturn

from rlog.snapshots.dump import Dump, DumpMetadata, InMemoryDump, metadata_of
from rlog.snapshots.gc_freeze import Freezer
from rlog.storage.rows import CHUNK_BYTES

INLINE_BYTES_MAX = 512 << 10  # A smaller state is serialized faster than a fork takes.
AHEAD_CHUNKS = 4  # Chunks read from the child ahead of the disk.
PIPE_BYTES = 1 << 20  # The largest pipe that an unprivileged process may have.
NICENESS = 19  # The child's niceness. Heartbeats are urgent and snapshots are not.
FAILURE_BYTES_MAX = 500
_HEADER = struct.Struct("<QII")  # Size, checksum of the content, number of chunk checksums.
_FAILED = (1 << 64) - 1  # In the size field, this means that an error text follows.
_PR_SET_PDEATHSIG = 1
_SYS_PIDFD_OPEN = 434
_SIGNALS = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGCHLD, signal.SIGUSR1)

_libc = ctypes.CDLL(None, use_errno=True)


class ForkingDumper:
    """Serializes small states inline and large states in a child."""

    def __init__(self, inline_bytes_max: int = INLINE_BYTES_MAX) -> None:
        self._inline_bytes_max = inline_bytes_max
        self._freezer = Freezer()

    def begin(
        self, dump: Callable[[], bytes], expected_bytes: int, wake: Callable[[], None]
    ) -> Dump:
        """Start a dump. If the fork fails, the dump reports that as its `failure`."""
        if expected_bytes < self._inline_bytes_max:
            return InMemoryDump(dump())
        # A garbage collection would write to every page and force it to be copied.
        self._freezer.freeze(expected_bytes)
        return ForkedDump(dump, wake)


class ForkedDump:
    """A dump that a child sends through a pipe: first the metadata, then the content."""

    def __init__(self, dump: Callable[[], bytes], wake: Callable[[], None]) -> None:
        self.metadata: DumpMetadata | None = None
        self.failure = ""
        self._wake = wake
        self._chunks: deque[bytes] = deque()
        self._head, self._partial = bytearray(), bytearray()
        self._received = 0
        self._loop = asyncio.get_running_loop()
        self._pipe = self._process = self._pid = -1
        self._is_listening = False
        try:
            self._fork(dump)
        except OSError as error:
            self.failure = f"cannot fork: {error.strerror}"
        else:
            self._listen()

    @property
    def is_ready(self) -> bool:
        """Whether a chunk has arrived."""
        return bool(self._chunks)

    def take(self, limit: int) -> list[bytes]:
        """Return up to `limit` chunks that have arrived, and resume reading from the child."""
        taken = [self._chunks.popleft() for _ in range(min(limit, len(self._chunks)))]
        self._listen()
        return taken

    def close(self) -> None:
        """Kill the child and discard the remaining chunks."""
        self._close_pipe()
        self._chunks.clear()
        if self._process >= 0:
            os.kill(self._pid, signal.SIGKILL)  # The pid is not reused until the child is reaped.

    def _fork(self, dump: Callable[[], bytes]) -> None:
        self._pipe, theirs = os.pipe()
        parent = os.getpid()
        # Block signals, because the inherited handlers would write to the parent's event loop.
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
        try:
            pid = os.fork()
            if pid == 0:
                _run_child(dump, theirs, parent)
        except OSError:
            self._close_pipe()
            raise
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)
            os.close(theirs)
        os.set_blocking(self._pipe, False)
        self._pid, self._process = pid, _open_pidfd(pid)
        self._loop.add_reader(self._process, self._reap)

    def _listen(self) -> None:
        if not self._is_listening and self._pipe >= 0 and len(self._chunks) < AHEAD_CHUNKS:
            self._is_listening = True
            self._loop.add_reader(self._pipe, self._read)

    def _pause_reading(self) -> None:
        if self._is_listening:
            self._is_listening = False
            self._loop.remove_reader(self._pipe)

    def _close_pipe(self) -> None:
        self._pause_reading()
        if self._pipe >= 0:
            os.close(self._pipe)
            self._pipe = -1

    def _read(self) -> None:
        metadata = self.metadata
        wanted = CHUNK_BYTES - len(self._partial if metadata is not None else b"")
        data = os.read(self._pipe, wanted)
        if not data:
            self._end()
        elif metadata is None:
            self._head += data
            self._read_metadata()
        else:
            self._partial += data
            self._received += len(data)
            self._cut(metadata)

    def _read_metadata(self) -> None:
        """Parse the metadata once it has arrived. The bytes after it are content."""
        if len(self._head) < _HEADER.size:
            return
        size, crc, count = _HEADER.unpack_from(self._head)
        end = _HEADER.size + 4 * count
        if size == _FAILED or len(self._head) < end:
            return
        checksums = struct.unpack_from(f"<{count}I", self._head, _HEADER.size)
        self.metadata = DumpMetadata(size, crc, checksums)
        self._partial = self._head[end:]
        self._received = len(self._partial)
        self._head.clear()
        self._cut(self.metadata)
        self._wake()

    def _cut(self, metadata: DumpMetadata) -> None:
        is_whole = self._received == metadata.size
        while len(self._partial) >= CHUNK_BYTES or (is_whole and self._partial):
            self._chunks.append(bytes(self._partial[:CHUNK_BYTES]))
            del self._partial[:CHUNK_BYTES]
            self._wake()
        if len(self._chunks) >= AHEAD_CHUNKS:
            self._pause_reading()

    def _end(self) -> None:
        """Handle the end of the pipe, which is a failure if the dump is incomplete."""
        self._close_pipe()
        if self.metadata is None or self._received != self.metadata.size:
            text = bytes(self._head[_HEADER.size :]).decode(errors="replace")
            self.failure = text or f"the child exited after {self._received} bytes"
            self._wake()

    def _reap(self) -> None:
        self._loop.remove_reader(self._process)
        os.close(self._process)
        self._process = -1
        os.waitpid(self._pid, 0)
        self._wake()


def _open_pidfd(pid: int) -> int:
    """Return a pidfd. Pythons built for old kernels, such as conda-forge's, have no wrapper."""
    if wrapper := getattr(os, "pidfd_open", None):  # It also knows the numbers of MIPS and Alpha.
        return int(wrapper(pid))
    handle = int(_libc.syscall(_SYS_PIDFD_OPEN, pid, 0))
    if handle < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return handle


def _run_child(dump: Callable[[], bytes], pipe: int, parent: int) -> NoReturn:
    """Send the dump and exit without running any inherited cleanup code."""
    try:
        _lower_priority()
        _detach_from_parent(pipe)
        if os.getppid() == parent:  # Otherwise the parent died before PDEATHSIG was set.
            _send_all(pipe, dump)
    finally:
        os._exit(0)


def _lower_priority() -> None:
    """Lower the child's priority, so that it never preempts another process on wake-up.

    SCHED_IDLE is not used because such a child would never finish on a fully loaded host.
    """
    os.setpriority(os.PRIO_PROCESS, 0, NICENESS)
    os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))


def _detach_from_parent(pipe: int) -> None:
    """Drop the parent's signal handlers and descriptors, and arrange to die with the parent."""
    signal.set_wakeup_fd(-1)
    for number in _SIGNALS:
        signal.signal(number, signal.SIG_DFL)
    _libc.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
    # Connections and locks held by the child would make a dead parent appear alive.
    os.closerange(0, pipe)
    os.closerange(pipe + 1, os.sysconf("SC_OPEN_MAX"))
    signal.pthread_sigmask(signal.SIG_SETMASK, ())
    gc.disable()
    _enlarge(pipe)


def _send_all(pipe: int, dump: Callable[[], bytes]) -> None:
    try:
        content = dump()
    except BaseException as error:
        text = f"the state cannot be dumped: {error!r}".encode()[:FAILURE_BYTES_MAX]
        _send(pipe, _HEADER.pack(_FAILED, 0, 0) + text)
        return
    metadata = metadata_of(content)
    count = len(metadata.checksums)
    _send(pipe, _HEADER.pack(metadata.size, metadata.crc, count))
    _send(pipe, struct.pack(f"<{count}I", *metadata.checksums))
    _send(pipe, content)


def _send(pipe: int, content: bytes) -> None:
    view = memoryview(content)
    while view:
        view = view[os.write(pipe, view) :]


def _enlarge(pipe: int) -> None:
    try:
        fcntl.fcntl(pipe, fcntl.F_SETPIPE_SZ, PIPE_BYTES)
    except OSError:
        return  # The user's pipe quota is exhausted. A small pipe also works.
