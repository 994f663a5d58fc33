"""File system operations on cgroup directories and their control files."""

import os

READ_BYTES = 65_536


class OpenFile:
    """A control file that is kept open for repeated reads."""

    def __init__(self, handle: int) -> None:
        self._handle = handle

    def read(self) -> bytes:
        """Return the current content, or b"" if the cgroup was removed."""
        try:
            return os.pread(self._handle, READ_BYTES, 0)
        except OSError:
            return b""

    def close(self) -> None:
        os.close(self._handle)


class Files:
    """Access to a mounted cgroup file system. Tests replace it with a fake."""

    def make(self, directory: str) -> None:
        """Create a cgroup unless it exists."""
        try:
            os.mkdir(directory, 0o755)
        except FileExistsError:
            return

    def remove(self, directory: str) -> bool:
        """Remove a cgroup. Return False if it is still populated."""
        try:
            os.rmdir(directory)
        except FileNotFoundError:
            return True
        except OSError:
            return False
        return True

    def write(self, path: str, value: str) -> None:
        """Write a value with a single write(2), because the kernel parses each write separately."""
        handle = os.open(path, os.O_WRONLY | os.O_CLOEXEC)
        try:
            os.write(handle, value.encode())
        finally:
            os.close(handle)

    def read(self, path: str) -> str:
        """Return the content of a file, or "" if it does not exist."""
        try:
            handle = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        except FileNotFoundError:
            return ""
        try:
            return self._read_all(handle)
        except OSError:  # ENODEV: the cgroup was removed during the read.
            return ""
        finally:
            os.close(handle)

    def keep_open(self, path: str) -> OpenFile | None:
        """Open a file for repeated reads. Return None if it does not exist."""
        try:
            return OpenFile(os.open(path, os.O_RDONLY | os.O_CLOEXEC))
        except FileNotFoundError:
            return None

    def exists(self, path: str) -> bool:
        return os.path.exists(path)

    def allow_devices(self, directory: str, others: tuple[tuple[int, int, int], ...]) -> None:
        """Allow a v2 cgroup to open only the default devices and `others`."""
        from agent.cgroups.bpf_devices import allow_devices  # Imported late: rarely needed.

        allow_devices(directory, others)

    def names(self, directory: str) -> list[str]:
        """Return the names of a cgroup's control files."""
        try:
            return os.listdir(directory)
        except FileNotFoundError:
            return []

    def children(self, directory: str) -> list[str]:
        """Return the sorted names of the child cgroups."""
        try:
            with os.scandir(directory) as entries:
                return sorted(entry.name for entry in entries if entry.is_dir())
        except FileNotFoundError:
            return []

    @staticmethod
    def _read_all(handle: int) -> str:
        parts = []
        while part := os.read(handle, 65536):
            parts.append(part)
        return os.fsdecode(b"".join(parts))


def parse_keyed(text: str) -> dict[str, int]:
    """Parse lines of the form `name number`, and skip all other lines."""
    pairs = (line.split() for line in text.splitlines())
    return {pair[0]: int(pair[1]) for pair in pairs if len(pair) == 2 and pair[1].isdigit()}


def parse_number(text: str) -> int:
    """Parse a number. Anything else, such as `max`, yields 0."""
    text = text.strip()
    return int(text) if text.isdigit() else 0
