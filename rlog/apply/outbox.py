"""Hold replies and effects until the state that they depend on is committed and current."""

from collections import deque
from collections.abc import Callable, Sequence
from typing import Generic

import structlog

from protocol.errors import QuorateError
from protocol.support.records import record
from rlog.apply.command_queue import Done
from rlog.core.state_machine import F
from rlog.metrics_hooks import LoopHooks

log = structlog.get_logger()


@record
class Answer(Generic[F]):
    """A decision's reply, the callback that receives it, and its effects."""

    done: Done | None
    reply: object
    effects: tuple[F, ...] = ()


class Outbox(Generic[F]):
    """Hold replies and effects in decision order, each with the log index that it depends on.

    A decision that appended an entry is confirmed by that entry's commit. A decision without an
    entry can be stale even if its index is committed, because a new leader may have moved on. It
    waits for a read barrier or for the commit of any later entry of this leader.
    """

    def __init__(self, perform: Callable[[F], None], hooks: LoopHooks) -> None:
        self._perform = perform
        self._hooks = hooks
        self._answers: deque[tuple[int, int, Answer[F]]] = deque()
        self._barriers_requested = self._barriers_passed = (
            0  # The latest read barrier requested, and passed.
        )

    def put(self, index: int, answers: Sequence[Answer[F]]) -> None:
        """Hold replies until `index` is committed."""
        for answer in answers:
            self._answers.append((index, 0, answer))

    def put_unconfirmed(self, index: int, answers: Sequence[Answer[F]]) -> int:
        """Hold replies until `index` is committed and a read barrier passes. Return its number."""
        self._barriers_requested += 1
        self._answers.extend((index, self._barriers_requested, answer) for answer in answers)
        return self._barriers_requested

    def confirm(self, number: int) -> None:
        """Record that the read barriers up to `number` have passed."""
        self._barriers_passed = max(self._barriers_passed, number)

    def release(self, committed: int) -> None:
        """Deliver every reply that is ready, each followed by its effects."""
        while self._answers:
            index, number, answer = self._answers[0]
            if committed < index or (number > self._barriers_passed and committed == index):
                return
            self._answers.popleft()
            self.answer(answer.done, answer.reply)
            for effect in answer.effects:
                try:
                    self._perform(effect)
                except Exception:
                    log.exception("performing an effect failed", effect=repr(effect)[:500])
                    self._hooks.faulted("perform")

    def fail(self, error: QuorateError) -> None:
        """Fail every held reply with an error and discard its effects."""
        answers, self._answers = self._answers, deque()
        for _, _, answer in answers:
            self.answer(answer.done, error)

    def answer(self, done: Done | None, reply: object) -> None:
        """Call a reply callback, logging any exception that it raises."""
        if done is None:
            return
        try:
            done(reply)
        except Exception:
            log.exception("a callback failed", reply=repr(reply)[:500])
            self._hooks.faulted("answer")
