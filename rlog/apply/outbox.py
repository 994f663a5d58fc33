"""What may leave the process once what it rests on is committed, and is not of the past."""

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
    """Whom to answer with what, and the effects of the same decision."""

    done: Done | None
    reply: object
    effects: tuple[F, ...] = ()


class Outbox(Generic[F]):
    """Owns answers and effects in the order they were decided, each under its index.

    What made an entry is proven by its commit. What did not may be of the past though all that it
    rests on is committed: another leader may have gone on. It waits for proof, or for any later
    entry of ours, which would not be committed if there were one.
    """

    def __init__(self, perform: Callable[[F], None], probe: LoopHooks) -> None:
        self._perform = perform
        self._probe = probe
        self._answers: deque[tuple[int, int, Answer[F]]] = deque()
        self._unproven = self._proven = 0  # numbers of what waits, and waited, for proof

    def put(self, index: int, answers: Sequence[Answer[F]]) -> None:
        """Hold answers until `index` is committed."""
        for answer in answers:
            self._answers.append((index, 0, answer))

    def put_unproven(self, index: int, answers: Sequence[Answer[F]]) -> int:
        """Hold answers until it is proven, too, that we led; return by which number."""
        self._unproven += 1
        self._answers.extend((index, self._unproven, answer) for answer in answers)
        return self._unproven

    def prove(self, number: int) -> None:
        """Note that we led after everything up to `number` was put here."""
        self._proven = max(self._proven, number)

    def release(self, committed: int) -> None:
        """Answer and perform all that may leave: first the answer, then its effects."""
        while self._answers:
            index, number, answer = self._answers[0]
            if committed < index or (number > self._proven and committed == index):
                return
            self._answers.popleft()
            self.answer(answer.done, answer.reply)
            for effect in answer.effects:
                try:
                    self._perform(effect)
                except Exception:
                    log.exception("performing an effect failed", effect=repr(effect)[:500])
                    self._probe.faulted("perform")

    def fail(self, fault: QuorateError) -> None:
        """Answer everything held with a fault; its effects never leave."""
        answers, self._answers = self._answers, deque()
        for _, _, answer in answers:
            self.answer(answer.done, fault)

    def answer(self, done: Done | None, reply: object) -> None:
        """Call back; what the callback raises is its own trouble."""
        if done is None:
            return
        try:
            done(reply)
        except Exception:
            log.exception("a callback failed", reply=repr(reply)[:500])
            self._probe.faulted("answer")
