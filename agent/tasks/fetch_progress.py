"""Progress of a fetch or an image pull, for STARTING status updates."""

from dataclasses import dataclass

MIB = 1 << 20


@dataclass(slots=True)
class Progress:
    """A worker thread writes it and the event loop reads it. A race only yields a stale number."""

    step: str = ""
    done_bytes: int = 0
    total_bytes: int = 0  # 0 if unknown.
    moved_bytes: int = 0  # Total over all steps.

    def begin(self, step: str, total_bytes: int = 0) -> None:
        """Start the next step."""
        self.step, self.done_bytes, self.total_bytes = step, 0, total_bytes

    def advance(self, count_bytes: int) -> None:
        self.done_bytes += count_bytes
        self.moved_bytes += count_bytes

    def describe(self) -> str:
        """Return a text such as "fetching app.tar.gz: 120 of 400 MiB", or "" before any step."""
        if not self.step or not self.done_bytes:
            return self.step
        if self.total_bytes < MIB:
            return f"{self.step}: {self.done_bytes / MIB:.1f} MiB"
        return f"{self.step}: {self.done_bytes // MIB} of {self.total_bytes // MIB} MiB"
