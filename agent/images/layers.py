"""Extracts an untrusted image layer into a directory in overlayfs format.

Unlike a plain archive, a layer keeps its file owners, and its symlinks resolve within its own root.
Device nodes and setuid bits are dropped. Containers get their own devices.
"""

import contextlib
import ctypes
import io
import os
import stat
import struct
import tarfile
from typing import IO

from agent.fetcher.disk_budget import Bounds
from agent.fetcher.extract.archive import RATIO_FREE_BYTES, RATIO_MAX
from agent.fetcher.extract.tar import CHUNK_BYTES, BadArchive, open_tar, refuse_unreadable

MEMBERS_MAX = 1_000_000
SYS_OPENAT2 = 437  # The same on every architecture.
RESOLVE_NO_MAGICLINKS, RESOLVE_IN_ROOT = 0x02, 0x10
OPEN_HOW = struct.Struct("3Q")  # struct open_how: flags, mode, resolve
WHITEOUT, OPAQUE = ".wh.", ".wh..wh..opq"
OPAQUE_MARK = "trusted.overlay.opaque"
AT_EMPTY_PATH = 0x1000
DIRECTORY = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC
ZEROS = bytes(CHUNK_BYTES)

libc = ctypes.CDLL(None, use_errno=True)


class LayerTree:
    """Opens paths below a directory as if it were the root, using openat2(RESOLVE_IN_ROOT)."""

    def __init__(self, directory: str) -> None:
        self._root = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)

    def close(self) -> None:
        os.close(self._root)

    def open(self, path: str, flags: int) -> int:
        """Open a path and return its descriptor.

        Raises: OSError.
        """
        how = OPEN_HOW.pack(flags | os.O_CLOEXEC, 0, RESOLVE_IN_ROOT | RESOLVE_NO_MAGICLINKS)
        name = os.fsencode(path or ".")
        found = int(libc.syscall(SYS_OPENAT2, self._root, name, how, ctypes.c_size_t(len(how))))
        if found < 0:
            number = ctypes.get_errno()
            raise OSError(number, os.strerror(number), path)
        return found

    def open_directory(self, path: str) -> int:
        """Open a directory, creating it and its parents if they are missing."""
        with contextlib.suppress(FileNotFoundError):
            return self.open(path, os.O_RDONLY | os.O_DIRECTORY)
        above, _, name = path.rpartition("/")
        parent = self.open_directory(above)
        try:
            with contextlib.suppress(FileExistsError):
                os.mkdir(name, 0o755, dir_fd=parent)
        finally:
            os.close(parent)
        return self.open(path, os.O_RDONLY | os.O_DIRECTORY)


class _LayerWriter:
    """Writes a layer's files and enforces the compression ratio limit.

    Images can legitimately contain long runs of zeros, such as empty disk images. Those become
    holes and do not count toward the limit.
    """

    def __init__(self, packed_bytes: int, bounds: Bounds) -> None:
        self._left_bytes = max(RATIO_FREE_BYTES, RATIO_MAX * packed_bytes)
        self._bounds = bounds

    def copy(self, content: IO[bytes], out: IO[bytes]) -> None:
        """Copy one file's content.

        Raises: BadArchive, OSError, and any exception of `bounds.check`.
        """
        while chunk := content.read(CHUNK_BYTES):
            self._bounds.check()
            if ZEROS.startswith(chunk):
                out.seek(len(chunk), os.SEEK_CUR)
                continue
            self._left_bytes -= len(chunk)
            if self._left_bytes < 0:
                raise BadArchive(f"the layer unpacks to more than {RATIO_MAX} times its size")
            out.write(chunk)
        out.truncate()


def unpack_layer(archive: io.BufferedReader, directory: str, bounds: Bounds) -> None:
    """Extract a layer into an empty directory.

    Raises: BadArchive, OSError, and any exception of `bounds.check`.
    """
    tree = LayerTree(directory)
    unpacked = 0
    writer = _LayerWriter(archive.seek(0, os.SEEK_END), bounds)
    archive.seek(0)
    try:
        with refuse_unreadable(), open_tar(archive) as tar:
            for count, member in enumerate(tar):
                unpacked += member.size
                if count >= MEMBERS_MAX:
                    raise BadArchive(f"the layer has more than {MEMBERS_MAX} files")
                if unpacked > bounds.bytes_max:
                    raise BadArchive(f"the layer unpacks to more than {bounds.bytes_max} bytes")
                bounds.check()
                _extract_member(tree, tar, member, writer)
    finally:
        tree.close()


def _extract_member(
    tree: LayerTree, tar: tarfile.TarFile, member: tarfile.TarInfo, writer: _LayerWriter
) -> None:
    path = "/".join(part for part in member.name.split("/") if part not in ("", "."))
    if ".." in path.split("/") or "\0" in path:
        raise BadArchive(f"{member.name!r} leads out of the image")
    above, _, name = path.rpartition("/")
    if not name:
        _own(tree.open("", os.O_RDONLY | os.O_DIRECTORY), member)
        return
    parent = tree.open_directory(above)
    try:
        if name == OPAQUE:
            os.setxattr(parent, OPAQUE_MARK, b"y")
        elif name.startswith(WHITEOUT):
            _hide(parent, name.removeprefix(WHITEOUT), member)
        elif member.isdir():
            _make_directory(parent, name, member)
        elif member.isreg():
            _clear(parent, name)
            content = tar.extractfile(member)
            assert content is not None
            with content:
                _write(content, member, (parent, name), writer)
        elif member.issym():
            _clear(parent, name)
            os.symlink(member.linkname, name, dir_fd=parent)
            os.chown(name, member.uid, member.gid, dir_fd=parent, follow_symlinks=False)
        elif member.islnk():
            _clear(parent, name)
            _link(tree, member, parent, name)
    finally:
        os.close(parent)


def _hide(parent: int, name: str, member: tarfile.TarInfo) -> None:
    """Create a whiteout, which hides `name` in all lower layers."""
    if name in ("", ".", ".."):
        raise BadArchive(f"{member.name!r} is not a valid whiteout")
    try:
        os.mknod(name, stat.S_IFCHR, os.makedev(0, 0), dir_fd=parent)
    except FileExistsError:  # This layer's own entry hides the lower one, unless directories merge.
        if _is_directory(parent, name):
            _mark_opaque(parent, name)


def _make_directory(parent: int, name: str, member: tarfile.TarInfo) -> None:
    try:
        os.mkdir(name, 0o755, dir_fd=parent)
    except FileExistsError:
        if not _is_directory(parent, name):
            os.unlink(name, dir_fd=parent)
            os.mkdir(name, 0o755, dir_fd=parent)
            _mark_opaque(parent, name)  # It replaces a whiteout, so lower content stays hidden.
    _own(os.open(name, DIRECTORY, dir_fd=parent), member)


def _is_directory(parent: int, name: str) -> bool:
    return stat.S_ISDIR(os.stat(name, dir_fd=parent, follow_symlinks=False).st_mode)


def _mark_opaque(parent: int, name: str) -> None:
    directory = os.open(name, DIRECTORY, dir_fd=parent)
    try:
        os.setxattr(directory, OPAQUE_MARK, b"y")
    finally:
        os.close(directory)


def _own(directory: int, member: tarfile.TarInfo) -> None:
    """Set a directory's owner and mode, and close its descriptor."""
    try:
        os.fchown(directory, member.uid, member.gid)
        os.fchmod(directory, member.mode & 0o3777)  # Setuid has no meaning on a directory.
    finally:
        os.close(directory)


def _write(
    content: IO[bytes], member: tarfile.TarInfo, location: tuple[int, str], writer: _LayerWriter
) -> None:
    """Create a file at `location`, which is a directory descriptor and a name."""
    parent, name = location
    flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC
    with open(os.open(name, flags, 0o600, dir_fd=parent), "wb") as out:
        writer.copy(content, out)
        os.fchown(out.fileno(), member.uid, member.gid)
        os.fchmod(out.fileno(), member.mode & 0o777)  # Drop setuid and setgid.
        stamp_ns = int(member.mtime * 1e9)
        os.utime(out.fileno(), ns=(stamp_ns, stamp_ns))  # Python validates .pyc files by mtime.


def _link(tree: LayerTree, member: tarfile.TarInfo, parent: int, name: str) -> None:
    source = tree.open(member.linkname, os.O_PATH | os.O_NOFOLLOW)
    try:
        if stat.S_ISDIR(os.fstat(source).st_mode):
            raise BadArchive(f"{member.name!r} links to a directory")
        result = libc.linkat(source, b"", parent, os.fsencode(name), AT_EMPTY_PATH)
        if result < 0:
            number = ctypes.get_errno()
            raise OSError(number, os.strerror(number), member.name)
    finally:
        os.close(source)


def _clear(parent: int, name: str) -> None:
    """Remove an earlier member of the same name."""
    with contextlib.suppress(FileNotFoundError):
        os.unlink(name, dir_fd=parent)
