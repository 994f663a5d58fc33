"""Hold back decisions while the stored task statuses may be out of date."""

from collections.abc import Callable, Hashable, Iterable

from schedulers.sdk.context import Term

WAIT_S_MAX = 5.0  # for the masters' answers, so that one missing answer cannot block all updates


class Reconciliation:
    """Tracks whether the masters have reported every stored task in this subscription.

    Tasks can fail, and agents can return, while no replica is subscribed. A decision from the
    stored statuses would then stop a task that is still needed.
    """

    def __init__(self, term: Term) -> None:
        self.is_done = False
        self.done_at = 0.0
        self._term = term
        self._unanswered: set[str] = set()
        self._deferred: dict[Hashable, Callable[[], None]] = {}

    def defer(self, key: Hashable, callback: Callable[[], None]) -> None:
        """Call `callback` as the timer `key` once the statuses are current."""
        self._deferred[key] = callback

    def begin(self, task_ids: Iterable[str]) -> None:
        """Wait for the statuses of the tasks that a new subscription did not list."""
        self._unanswered = set(task_ids)
        if self._unanswered:
            self._term.timers.set("sdk.reconcile", self._term.now() + WAIT_S_MAX, self._finish)
        else:
            self._finish()

    def answered(self, task_id: str) -> None:
        """Record that the masters have reported this task."""
        if task_id in self._unanswered:
            self._unanswered.remove(task_id)
            if not self._unanswered:
                self._finish()

    def interrupt(self) -> None:
        """Record the end of a subscription."""
        self.is_done = False
        self._unanswered.clear()
        self._term.timers.cancel("sdk.reconcile")

    def _finish(self) -> None:
        self.interrupt()
        self.is_done, self.done_at = True, self._term.now()
        deferred, self._deferred = self._deferred, {}
        for key, callback in deferred.items():
            self._term.timers.soon(key, callback)
