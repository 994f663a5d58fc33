"""Progress: how far something is that a launch waits for, told to whoever waits."""

from dataclasses import dataclass

MIB = 1 << 20


@dataclass(slots=True)
class Progress:
    """Written by the thread that works, read by the loop; a torn reading shows an older number."""

    what: str = ""
    done_bytes: int = 0
    total_bytes: int = 0  # 0: not known
    moved_bytes: int = 0  # of all things

    def begin(self, what: str, total_bytes: int = 0) -> None:
        """Go on with the next thing."""
        self.what, self.done_bytes, self.total_bytes = what, 0, total_bytes

    def advance(self, count_bytes: int) -> None:
        self.done_bytes += count_bytes
        self.moved_bytes += count_bytes

    def describe(self) -> str:
        """Such as "fetching app.tar.gz: 120 of 400 MiB"; empty when nothing has begun."""
        if not self.what or not self.done_bytes:
            return self.what
        if self.total_bytes < MIB:
            return f"{self.what}: {self.done_bytes / MIB:.1f} MiB"
        return f"{self.what}: {self.done_bytes // MIB} of {self.total_bytes // MIB} MiB"
