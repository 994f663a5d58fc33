"""Archives that are unpacked once and shared read-only by the tasks of an agent.

<work_dir>/archives/
  trees/<key>/          an unpacked archive; <key> identifies its content
  trees/new.<key>/      an extraction in progress; cleared at startup
  sizes/<key>           its size in bytes; the file's time is that of the last use
  users/<launch>/<key>  marks an archive that a launch uses, which is therefore not evicted
"""

import contextlib
import os
import stat
import threading
from collections.abc import Callable
from pathlib import Path

from agent.disk.walk import remove_tree, walk
from agent.fetcher.extract.archive import Owner
from agent.fetcher.transfer import KeyedLock, Transfer

INSIDE = "/run/quorate/archives"  # The parent of the mount points in a container.
UNFINISHED, EVICTED = "new.", "old."


class SharedArchives:
    """A thread-safe store that keeps at most `bytes_max` bytes of archives that no task uses."""

    def __init__(self, directory: Path, bytes_max: int) -> None:
        self.bytes_max = bytes_max
        self._trees = directory / "trees"
        self._sizes = directory / "sizes"
        self._users = directory / "users"
        self._unpacking = KeyedLock()
        self._changing = threading.Lock()  # Orders new uses and evictions.

    def open(self, has_container: Callable[[int], bool]) -> None:
        """Create the directories, and remove unfinished work and the marks of ended launches."""
        for directory in (self._trees, self._sizes, self._users):
            os.makedirs(directory, 0o700, exist_ok=True)
        for directory in (self._trees.parent, self._trees):
            directory.chmod(0o711)  # Tasks without a mount namespace follow links to the trees.
        for tree in self._trees.iterdir():
            if not (self._sizes / tree.name).exists():
                remove_tree(tree)
        for user in self._users.glob("[1-9]*"):
            if not has_container(int(user.name)):
                remove_tree(user)

    def use(self, key: str, launch: int, unpack: Callable[[str], int], transfer: Transfer) -> Path:
        """Return the tree of an archive, which stays until `release` is called for the launch.

        If it is missing, `unpack` fills the given directory and returns the size in bytes.

        Raises: OSError, FetchCancelled, and any exception of `unpack`.
        """
        tree, size = self._trees / key, self._sizes / key
        with self._unpacking.take(key, transfer):
            with self._changing:
                transfer.cancellation.check()
                (self._users / str(launch)).mkdir(exist_ok=True)
                (self._users / str(launch) / key).touch()
            if size.exists() and tree.is_dir():
                size.touch()
            else:
                self._add(key, unpack)
        return tree

    def release(self, launch: int) -> None:
        """Allow the eviction of the archives that an ended launch used."""
        user = self._users / str(launch)
        with self._changing:
            if not user.exists():
                return
            remove_tree(user)
        self.shrink(self.bytes_max)

    def shrink(self, bytes_max: int, used_since_ns: int = 0) -> int:
        """Evict unused archives: those older than `used_since_ns`, and beyond `bytes_max`.

        Return the number of bytes removed.
        """
        evicted, removed = [], 0
        with self._changing:
            used = {each.name for each in self._users.glob("*/*")}
            unused = sorted(
                (each.stat().st_mtime_ns, int(each.read_text() or 0), each.name)
                for each in self._sizes.glob("*")
                if each.name not in used
            )
            excess = sum(size_bytes for _, size_bytes, _ in unused) - bytes_max
            for stamp_ns, size_bytes, key in unused:
                if removed >= excess and stamp_ns >= used_since_ns:
                    break
                (self._sizes / key).unlink()
                with contextlib.suppress(FileNotFoundError):
                    name = f"{EVICTED}{os.urandom(8).hex()}"
                    evicted.append((self._trees / key).rename(self._trees / name))
                removed += size_bytes
        for tree in evicted:
            remove_tree(tree)
        return removed

    def _add(self, key: str, unpack: Callable[[str], int]) -> None:
        unfinished = self._trees / f"{UNFINISHED}{key}"
        remove_tree(self._trees / key)
        unfinished.mkdir(0o700)
        try:
            size_bytes = unpack(str(unfinished))
            _make_read_only(unfinished)
            unfinished.rename(self._trees / key)
        finally:
            remove_tree(unfinished)
        (self._sizes / key).write_text(str(size_bytes))


def link_entries(tree: Path, seen_at: str, sandbox: str, owner: Owner) -> None:
    """Link the top-level entries of a tree into a sandbox. The task sees the tree at `seen_at`.

    Raises: ValueError if a name is taken; OSError.
    """
    for name in os.listdir(tree):
        link, target = os.path.join(sandbox, name), f"{seen_at}/{name}"
        if os.path.islink(link) and os.readlink(link) == target:
            continue  # An earlier attempt created it.
        if name in ("stdout", "stderr") or os.path.lexists(link):
            raise ValueError(f"the sandbox already has {name!r}, which a shared archive also has")
        os.symlink(target, link)
        if owner is not None:
            os.chown(link, *owner, follow_symlinks=False)


def _make_read_only(top: Path) -> None:
    """Let every user read the files and none write them."""
    for entry in walk(top, is_ours=os.geteuid() != 0):
        mode = os.stat(entry.name, dir_fd=entry.directory, follow_symlinks=False).st_mode
        if not stat.S_ISLNK(mode):
            is_executable = entry.is_directory or mode & 0o111
            os.chmod(entry.name, 0o555 if is_executable else 0o444, dir_fd=entry.directory)
    top.chmod(0o555)
