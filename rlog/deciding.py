"""Commands decided and folded one after the other, and what came of them."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Generic

import structlog

from protocol.errors import Fault
from protocol.support.decision import Refused
from rlog.apply.command_queue import Queued
from rlog.apply.outbox import Answer
from rlog.core.state_machine import C, E, F, Machine, R, S
from rlog.metrics_hooks import LoopProbe

TEXT_CHARS_MAX = 500  # of a command that failed, in the daemon's own log

log = structlog.get_logger()


@dataclass(slots=True)
class Decided(Generic[E, F]):
    """What some commands have made of a state; its events are not logged yet."""

    events: list[E] = field(default_factory=list)
    answers: list[Answer[F]] = field(default_factory=list)
    failed: Exception | None = None  # raised by `apply`: the state is half changed


class Decider(Generic[S, C, E, F, R]):
    """Asks a machine, and bears with its faults: they are answered and counted."""

    def __init__(self, machine: Machine[S, C, E, F, R], probe: LoopProbe) -> None:
        self._machine = machine
        self._probe = probe

    def decide_all(self, state: S, batch: Sequence[Queued[C]], now_ns: int) -> Decided[E, F]:
        """Decide in order, each on what those before have made; stop when the state is spoilt."""
        decided: Decided[E, F] = Decided()
        for queued in batch:
            decided.answers.append(self._decide(state, queued, now_ns, decided))
            if decided.failed is not None:
                break
        return decided

    def _decide(
        self, state: S, queued: Queued[C], now_ns: int, decided: Decided[E, F]
    ) -> Answer[F]:
        machine = self._machine
        try:
            decision = machine.decide(state, queued.command, now_ns)
        except Exception as error:
            return self.fault("decide", queued, error)
        if isinstance(decision, Refused):
            self._probe.refused(decision.reason.name)
            return Answer(queued.done, decision)
        try:
            for event in decision.events:
                machine.apply(state, event)
            for soft in decision.soft:
                machine.apply_soft(state, soft)
        except Exception as error:
            decided.failed = error
            return self.fault("apply", queued, error)
        decided.events.extend(decision.events)
        return Answer(queued.done, decision.reply, decision.effects)

    def fault(self, stage: str, queued: Queued[C], error: Exception) -> Answer[F]:
        """Return the answer to a command that failed in our own code."""
        text = repr(queued.command)[:TEXT_CHARS_MAX]
        log.error("a command failed in our own code", stage=stage, command=text, exc_info=error)
        self._probe.faulted(stage)
        return Answer(queued.done, Fault(f"INTERNAL: {stage} failed: {error!r}"))
