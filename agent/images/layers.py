"""Extracts an untrusted image layer into a directory in overlayfs format.

Unlike a plain archive, a layer keeps its file owners, and its symlinks resolve within its own root.
Device nodes and setuid bits are dropped. Containers get their own devices. Entries that depend on
lower layers are marked with extended attributes, and `rebase` completes them.
"""

import contextlib
import ctypes
import errno
import io
import os
import stat
import struct
import tarfile
from typing import IO

from agent.containerizer.linux.userns import HIGH_IDS_MAX, IDS
from agent.fetcher.disk_budget import Bounds
from agent.fetcher.extract.archive import RATIO_FREE_BYTES, RATIO_MAX
from agent.fetcher.extract.tar import (
    CHUNK_BYTES,
    BadArchive,
    open_tar,
    refuse_unreadable,
    verify_trailer,
)

MEMBERS_MAX = 1_000_000
SYS_OPENAT2 = 437  # The same on every architecture.
RESOLVE_NO_MAGICLINKS, RESOLVE_IN_ROOT = 0x02, 0x10
OPEN_HOW = struct.Struct("3Q")  # struct open_how: flags, mode, resolve
WHITEOUT, OPAQUE = ".wh.", ".wh..wh..opq"
OPAQUE_MARK = "trusted.overlay.opaque"
IMPLICIT_MARK = "trusted.quorate.implicit"  # On a directory that the archive does not list.
LINK_MARK = "trusted.quorate.link"  # On an empty file: the hard link's target in a lower layer.
INCOMPLETE_MARK = "trusted.quorate.incomplete"  # On the root, if the layer has one of these marks.
OWNERS_MARK = "trusted.quorate.owners"  # On the root: the owners above 65535, separated by spaces.
AT_EMPTY_PATH = 0x1000
DIRECTORY = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC
NEW_FILE = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC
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
        """Open a directory. Missing directories are created and marked as implicit."""
        with contextlib.suppress(FileNotFoundError, NotADirectoryError):
            return self.open(path, os.O_RDONLY | os.O_DIRECTORY)
        above, _, name = path.rpartition("/")
        parent = self.open_directory(above)
        try:
            if _is_whiteout(parent, name):
                _own(_make_directory(parent, name), 0, 0, 0o755)
            elif not _exists(parent, name):
                created = _make_directory(parent, name)
                self.mark(created, IMPLICIT_MARK, b"y")
                _own(created, 0, 0, 0o755)
        finally:
            os.close(parent)
        return self.open(path, os.O_RDONLY | os.O_DIRECTORY)

    def mark(self, entry: int, mark: str, value: bytes) -> None:
        """Mark an open file or directory as dependent on the lower layers."""
        os.setxattr(entry, mark, value)
        os.setxattr(self._root, INCOMPLETE_MARK, b"y")


def has_mark(path: str, mark: str) -> bool:
    """Return whether a file has an extended attribute. Symlinks are not followed."""
    try:
        os.getxattr(path, mark, follow_symlinks=False)
    except OSError as error:
        if error.errno not in (errno.ENODATA, errno.ENOTSUP):
            raise
        return False
    return True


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
    owners: set[int] = set()
    writer = _LayerWriter(archive.seek(0, os.SEEK_END), bounds)
    archive.seek(0)
    try:
        with refuse_unreadable(), open_tar(archive, is_layer=True) as tar:
            for count, member in enumerate(tar):
                unpacked += member.size
                if count >= MEMBERS_MAX:
                    raise BadArchive(f"the layer has more than {MEMBERS_MAX} files")
                if unpacked > bounds.bytes_max:
                    raise BadArchive(f"the layer unpacks to more than {bounds.bytes_max} bytes")
                bounds.check()
                _extract_member(tree, tar, member, writer)
                if len(owners) < HIGH_IDS_MAX:
                    owners.update(each for each in (member.uid, member.gid) if each >= IDS)
            verify_trailer(tar)
        if owners:
            os.setxattr(directory, OWNERS_MARK, " ".join(map(str, sorted(owners))).encode())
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
        _own(tree.open("", os.O_RDONLY | os.O_DIRECTORY), member.uid, member.gid, member.mode)
        return
    parent = tree.open_directory(above)
    try:
        if name == OPAQUE:
            os.setxattr(parent, OPAQUE_MARK, b"y")
        elif name.startswith(WHITEOUT):
            _hide(parent, name.removeprefix(WHITEOUT), member)
        elif member.isdir():
            directory = _make_directory(parent, name)
            with contextlib.suppress(OSError):  # An archive may list a directory after its files.
                os.removexattr(directory, IMPLICIT_MARK)
            _own(directory, member.uid, member.gid, member.mode)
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
        elif member.isfifo():
            _clear(parent, name)
            os.mkfifo(name, dir_fd=parent)
            os.chown(name, member.uid, member.gid, dir_fd=parent)
            os.chmod(name, member.mode & 0o777, dir_fd=parent)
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


def _make_directory(parent: int, name: str) -> int:
    """Create a directory unless it exists, and open it."""
    try:
        os.mkdir(name, 0o755, dir_fd=parent)
    except FileExistsError:
        if not _is_directory(parent, name):
            os.unlink(name, dir_fd=parent)
            os.mkdir(name, 0o755, dir_fd=parent)
            _mark_opaque(parent, name)  # It replaces a whiteout, so lower content stays hidden.
    return os.open(name, DIRECTORY, dir_fd=parent)


def _exists(parent: int, name: str) -> bool:
    try:
        os.stat(name, dir_fd=parent, follow_symlinks=False)
    except FileNotFoundError:
        return False
    return True


def _is_whiteout(parent: int, name: str) -> bool:
    return _exists(parent, name) and stat.S_ISCHR(os.lstat(name, dir_fd=parent).st_mode)


def _is_directory(parent: int, name: str) -> bool:
    return stat.S_ISDIR(os.stat(name, dir_fd=parent, follow_symlinks=False).st_mode)


def _mark_opaque(parent: int, name: str) -> None:
    directory = os.open(name, DIRECTORY, dir_fd=parent)
    try:
        os.setxattr(directory, OPAQUE_MARK, b"y")
    finally:
        os.close(directory)


def _own(directory: int, uid: int, gid: int, mode: int) -> None:
    """Set a directory's owner and mode, and close its descriptor."""
    try:
        os.fchown(directory, uid, gid)
        os.fchmod(directory, mode & 0o3777)  # Setuid has no meaning on a directory.
    finally:
        os.close(directory)


def _write(
    content: IO[bytes], member: tarfile.TarInfo, location: tuple[int, str], writer: _LayerWriter
) -> None:
    """Create a file at `location`, which is a directory descriptor and a name."""
    parent, name = location
    with open(os.open(name, NEW_FILE, 0o600, dir_fd=parent), "wb") as out:
        writer.copy(content, out)
        os.fchown(out.fileno(), member.uid, member.gid)
        os.fchmod(out.fileno(), member.mode & 0o777)  # Drop setuid and setgid.
        stamp_ns = int(member.mtime * 1e9)
        os.utime(out.fileno(), ns=(stamp_ns, stamp_ns))  # Python validates .pyc files by mtime.


def _link(tree: LayerTree, member: tarfile.TarInfo, parent: int, name: str) -> None:
    try:
        source = tree.open(member.linkname, os.O_PATH | os.O_NOFOLLOW)
    except FileNotFoundError:
        _defer_link(tree, member, parent, name)
        return
    try:
        mode = os.fstat(source).st_mode
        if stat.S_ISCHR(mode):  # This layer deletes the target's old name.
            _defer_link(tree, member, parent, name)
            return
        if stat.S_ISDIR(mode):
            raise BadArchive(f"{member.name!r} links to a directory")
        result = libc.linkat(source, b"", parent, os.fsencode(name), AT_EMPTY_PATH)
        if result < 0:
            number = ctypes.get_errno()
            raise OSError(number, os.strerror(number), member.name)
    finally:
        os.close(source)


def _defer_link(tree: LayerTree, member: tarfile.TarInfo, parent: int, name: str) -> None:
    """Create a placeholder for a hard link to a file of a lower layer."""
    placeholder = os.open(name, NEW_FILE, 0o600, dir_fd=parent)
    try:
        tree.mark(placeholder, LINK_MARK, os.fsencode(member.linkname))
    finally:
        os.close(placeholder)


def _clear(parent: int, name: str) -> None:
    """Remove an earlier member of the same name."""
    with contextlib.suppress(FileNotFoundError):
        os.unlink(name, dir_fd=parent)
