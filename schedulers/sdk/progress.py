"""Track when each running update last made progress."""


class ProgressClocks:
    """The best score of each update, and its time.

    Only a new best score is progress, so instances that keep failing and recovering do not extend
    a deadline. The clocks are not stored: a new leader gives each update its full time again.
    """

    def __init__(self) -> None:
        self._best: dict[str, tuple[int, float]] = {}

    def note(self, name: str, score: int, now: float) -> float:
        """Record an update's current score, and return the time of its latest progress."""
        if name not in self._best or score > self._best[name][0]:
            self._best[name] = (score, now)
        return self._best[name][1]

    def forget(self, name: str) -> None:
        """Start the update's clock again with its next score."""
        self._best.pop(name, None)
