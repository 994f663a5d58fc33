"""When a leader said something last that a follower has answered."""

from collections import deque

MARKS_MAX = 64  # beats: more than the most patient follower waits


class Rounds:
    """Remembers when rounds of heartbeats began; reads make many more than time does."""

    def __init__(self, beat_s: float) -> None:
        """`beat_s`: from one mark to the next at least."""
        self._beat_s = beat_s
        self._marks: deque[tuple[int, float]] = deque(maxlen=MARKS_MAX)

    def begin(self, sequence: int, now_s: float) -> None:
        """Note that a round begins."""
        if not self._marks or now_s - self._marks[-1][1] >= self._beat_s:
            self._marks.append((sequence, now_s))

    def heard_s(self, sequence: int, now_s: float) -> float:
        """Return when who answers this round has heard us for certain, at the latest.

        An answer may have been on its way for long. While we say nothing new it counts as of now:
        a leader that stood still must not believe that everybody else did.
        """
        heard_s = now_s
        for begun, began_s in reversed(self._marks):
            if begun <= sequence:
                break
            heard_s = began_s
        return heard_s
