"""Serves sandbox files and directory listings to operators, confined to the sandbox."""

import asyncio
import errno
import heapq
import os
import stat
from collections.abc import Callable, Mapping
from functools import partial
from types import MappingProxyType
from typing import TypeAlias

import structlog

from agent.containerizer.supervisor.log_trim import OUTPUTS
from agent.core.state import State
from agent.paths import Paths, Sandbox, open_inside, split_inside
from protocol.codecs.operator import encode_operator_message
from protocol.errors import QuorateError
from protocol.messages.operator import (
    Failed,
    FileChunk,
    FileList,
    FileView,
    ListFiles,
    OperatorMessage,
    ReadFile,
)
from protocol.messages.values import Volume
from protocol.model.ids import task_key
from protocol.transport.connection import Peer

log = structlog.get_logger()

LENGTH_MAX = 256 << 10
READS_MAX = 64  # Concurrent reads. Each needs a thread and a chunk of memory.
FILES_MAX = 1000  # Directory entries per response.
KINDS = {stat.S_IFREG: "file", stat.S_IFDIR: "directory", stat.S_IFLNK: "link"}

VolumeMounts: TypeAlias = Mapping[
    tuple[str, ...], Volume
]  # Path in a sandbox → volume mounted there.
Reading: TypeAlias = "asyncio.Future[FileChunk] | asyncio.Future[FileList]"


class UnreadableFile(QuorateError):
    """A file cannot be read. `reason` is the error code for the response."""

    def __init__(self, reason: str, text: str) -> None:
        super().__init__(text)
        self.reason = reason


class SandboxFiles:
    """Runs operators' file reads in threads, because disk I/O may block."""

    def __init__(self, paths: Paths, state: Callable[[], State]) -> None:
        self._paths = paths
        self._state = state
        self._reads: set[Reading] = set()

    def read(self, peer: Peer, request: ReadFile | ListFiles, launch: int = 0) -> None:
        """Respond with a chunk of a file, a page of a directory listing or an error.

        `launch` selects the sandbox. By default it is that of the task's latest launch.
        """
        if len(self._reads) >= READS_MAX:
            text = f"the agent has reached its limit of {READS_MAX} concurrent reads; try again"
            self._respond(peer, Failed(request.call, "OVERLOADED", text))
            return
        state = self._state()
        live = state.live.get(task_key(request.framework_id, request.task_id), 0)
        volumes = find_volumes(state, live)
        running = asyncio.get_running_loop()
        reading: Reading
        if isinstance(request, ListFiles):
            reading = running.run_in_executor(
                None, list_files, self._paths, request, volumes, launch
            )
        else:
            reading = running.run_in_executor(
                None, read_chunk, self._paths, request, live, volumes, launch
            )
        self._reads.add(reading)
        reading.add_done_callback(partial(self._finish, peer, request.call))

    def _finish(self, peer: Peer, call: int, reading: "Reading") -> None:
        self._reads.discard(reading)
        if reading.cancelled():
            return
        error = reading.exception()
        if error is None:
            self._respond(peer, reading.result())
        elif isinstance(error, UnreadableFile):
            self._respond(peer, Failed(call, error.reason, str(error)))
        else:
            log.error("reading a file failed", exc_info=error)
            self._respond(peer, Failed(call, "INTERNAL", "the agent failed to read the file"))

    def _respond(self, peer: Peer, message: OperatorMessage) -> None:
        peer.send(encode_operator_message(message))


def find_volumes(state: State, live: int) -> VolumeMounts:
    """Return a running task's volumes by sandbox path. The host cannot see these mounts."""
    mounts = state.tasks[live].description.volumes if live else ()
    return {
        split_inside(mount.path): volume
        for mount in mounts
        if not mount.path.startswith("/") and (volume := state.volumes.get(mount.volume))
    }


def read_chunk(
    paths: Paths,
    request: ReadFile,
    live: int,
    volumes: VolumeMounts = MappingProxyType({}),
    launch: int = 0,
) -> FileChunk:
    """Read a chunk of a file in the sandbox of `launch`, or else of the task's latest launch.

    `live` is the task's non-terminal launch, or 0. A stdout or stderr that does not exist yet is
    read as empty.

    Raises: UnreadableFile.
    """
    sandbox = _find_sandbox(paths, request, launch)
    is_output = request.file in OUTPUTS
    if is_output and live and (sandbox is None or sandbox.launch < live):
        return FileChunk(call=request.call)
    if sandbox is None:
        raise _no_sandbox(request)
    try:
        descriptor = _open(paths, sandbox, request.file, os.O_RDONLY, volumes)
    except UnreadableFile as error:
        if is_output and error.reason == "UNKNOWN_FILE":
            return FileChunk(call=request.call, is_final=not live)
        raise
    try:
        return _read_open(descriptor, request, is_ended=not live, is_output=is_output)
    finally:
        os.close(descriptor)


def list_files(
    paths: Paths, request: ListFiles, volumes: VolumeMounts = MappingProxyType({}), launch: int = 0
) -> FileList:
    """List a directory of the sandbox that `read_chunk` would use, sorted, after `after`.

    Raises: UnreadableFile.
    """
    sandbox = _find_sandbox(paths, request, launch)
    if sandbox is None:
        raise _no_sandbox(request)
    directory = _open(paths, sandbox, request.path, os.O_RDONLY | os.O_DIRECTORY, volumes)
    try:
        with os.scandir(directory) as found:  # There may be millions of entries.
            names = (each.name for each in found if each.name > request.after)
            chosen = heapq.nsmallest(FILES_MAX + 1, names)
        views = tuple(_view(directory, name) for name in chosen[:FILES_MAX])
    finally:
        os.close(directory)
    return FileList(request.call, views, is_more=len(chosen) > FILES_MAX)


def _find_sandbox(paths: Paths, request: ReadFile | ListFiles, launch: int) -> Sandbox | None:
    if not launch:
        return paths.newest_sandbox(request.framework_id, request.task_id)
    path = paths.sandbox(request.framework_id, request.task_id, launch)
    return Sandbox(request.framework_id, request.task_id, launch, path) if path.exists() else None


def _no_sandbox(request: ReadFile | ListFiles) -> UnreadableFile:
    text = f"this agent has no sandbox for task {request.task_id} of {request.framework_id}"
    return UnreadableFile("UNKNOWN_TASK", text)


def _open(paths: Paths, sandbox: Sandbox, path: str, flags: int, volumes: VolumeMounts) -> int:
    """Open a path in a sandbox, or the sandbox itself if the path is empty.

    Raises: UnreadableFile.
    """
    try:
        is_inside = any(part not in ("", ".") for part in path.split("/"))
        parts = split_inside(path) if is_inside else ()
        mounted = max(
            (mount_path for mount_path in volumes if parts[: len(mount_path)] == mount_path),
            default=(),
        )
        top = sandbox.path
        if mounted:
            volume = volumes[mounted]
            top = paths.volume(volume.id, volume.number, volume.disk)
        root = os.open(top, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
        parts = parts[len(mounted) :]
        if not parts:
            return root
        try:
            descriptor = open_inside(root, parts, flags)
            if _is_foreign_hard_link(os.fstat(descriptor), os.fstat(root)):
                os.close(descriptor)
                raise UnreadableFile("BAD_FILE", f"{path} is a hard link to another user's file")
            return descriptor
        finally:
            os.close(root)
    except FileNotFoundError:
        raise UnreadableFile("UNKNOWN_FILE", f"{path} does not exist in the sandbox") from None
    except (ValueError, OSError) as error:
        text = error.strerror if isinstance(error, OSError) and error.strerror else str(error)
        if isinstance(error, OSError) and error.errno == errno.ELOOP:
            text = "symbolic links are not followed"
        raise UnreadableFile("BAD_FILE", f"{path}: {text}") from error


def _is_foreign_hard_link(found: os.stat_result, root: os.stat_result) -> bool:
    """Return whether a file is a hard link to a file of a user other than the sandbox's owner."""
    is_linked = stat.S_ISREG(found.st_mode) and found.st_nlink > 1
    return is_linked and found.st_uid != root.st_uid


def _view(directory: int, name: str) -> FileView:
    """Describe a directory entry. An entry that was just deleted has only its name."""
    shown = name.encode(errors="surrogateescape").decode(errors="replace")
    try:
        found = os.stat(name, dir_fd=directory, follow_symlinks=False)
    except OSError:
        return FileView(shown, "other")
    return FileView(
        name=shown,
        kind=KINDS.get(stat.S_IFMT(found.st_mode), "other"),
        size_bytes=found.st_size,
        modified_ns=found.st_mtime_ns,
        mode=stat.S_IMODE(found.st_mode),
        uid=found.st_uid,
        gid=found.st_gid,
        links=found.st_nlink,
    )


def _read_open(descriptor: int, request: ReadFile, *, is_ended: bool, is_output: bool) -> FileChunk:
    found = os.fstat(descriptor)
    if not stat.S_ISREG(found.st_mode):
        raise UnreadableFile("BAD_FILE", f"{request.file} is not a regular file")
    offset = min(request.offset, found.st_size)
    length = min(request.length or LENGTH_MAX, LENGTH_MAX)
    content = os.pread(descriptor, length, offset)
    while is_output and (kept := _skip_hole(descriptor, offset, found.st_size)) > offset:
        offset = kept  # Skip the hole that log trimming left.
        content = os.pread(descriptor, length, offset)
    end = offset + len(content)
    size = max(found.st_size, end)
    if is_output and offset > request.offset:  # Drop the partial first line after the hole.
        content = content[content.find(b"\n") + 1 :]
    return FileChunk(request.call, content, size, is_final=is_ended and end >= size, next=end)


def _skip_hole(descriptor: int, offset: int, size: int) -> int:
    """Return the first offset at or after `offset` that is not in a hole."""
    try:
        return os.lseek(descriptor, offset, os.SEEK_DATA)
    except OSError as error:
        return size if error.errno == errno.ENXIO else offset
