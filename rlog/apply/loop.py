"""The one writer of a state: commands in, events to the log, answers and effects out at commit."""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from functools import partial
from typing import Generic, TypeVar

import structlog

from protocol.errors import Broken, Diverged, NotLeader, Overloaded, QuorateError
from protocol.support.decision import Refused
from rlog.apply.applied_state import Flight, Fold
from rlog.apply.clock import StampClock
from rlog.apply.command_queue import CommandQueue, Done, LoopLimits, Queued
from rlog.apply.outbox import Answer, Outbox
from rlog.apply.ticker import Ticker
from rlog.core.state_machine import C, E, F, Machine, R, S
from rlog.log import Capture, Committed, Log
from rlog.metrics_hooks import LoopHooks, NullLoopHooks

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

    def __init__(self, machine: Machine[S, C, E, F, R], probe: LoopHooks) -> None:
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
        return Answer(queued.done, QuorateError(f"INTERNAL: {stage} failed: {error!r}"))


T = TypeVar("T")


class _Mode(Enum):
    FOLLOWING = auto()
    TAKING_OVER = auto()
    SERVING = auto()
    BROKEN = auto()


def _raise(error: Broken) -> None:
    raise error


class Loop(Generic[S, C, E, F, R]):
    """Drives a machine over a log; the log calls it back as its `LogReader`.

    Callbacks of the owner: `on_lead(term)` once leadership is taken over and committed,
    `on_follow(leader)` when it is lost or another leader is known, `on_broken(error)` when the
    state or the log cannot be trusted any more and the process must stop; `on_answered()` when what
    a commit has released may leave. After a failure in `apply` the head is folded again without its
    soft part: `on_follow("")`, then `on_lead` of the same term.
    """

    def __init__(
        self,
        machine: Machine[S, C, E, F, R],
        replicated: Log,
        perform: Callable[[F], None],
        clock_ns: Callable[[], int],
        probe: LoopHooks | None = None,
        *,
        limits: LoopLimits | None = None,
    ) -> None:
        self._machine = machine
        self._log = replicated
        self._probe = probe or NullLoopHooks()
        self._limits = limits or LoopLimits()
        self._stamps = StampClock(clock_ns)
        self._ticker = Ticker(self._stamps, self._limits, self._tick)
        self._fold: Fold[S, E] = Fold(machine)
        self._decider = Decider(machine, self._probe)
        self._outbox: Outbox[F] = Outbox(perform, self._probe)
        self._queue: CommandQueue[C] = CommandQueue(self._limits)
        self._queries = 0
        self._mode = _Mode.FOLLOWING
        self._term = 0
        self._is_take_over_due = False
        self._is_turn_due = False
        self._is_ticking = False
        self.on_lead: Callable[[int], None] = lambda term: None
        self.on_follow: Callable[[str], None] = lambda leader: None
        self.on_broken: Callable[[Broken], None] = _raise
        self.on_answered: Callable[[], None] = lambda: None

    @property
    def state(self) -> S:
        """The folded state; a leader's is ahead of what is committed, so it must not leave."""
        return self._fold.state

    @property
    def is_serving(self) -> bool:
        """Whether this is the leader and its taking over is committed."""
        return self._mode is _Mode.SERVING

    def settle(self) -> S | None:
        """Return what is committed as far as it is known here; None on a leader, who is ahead."""
        is_settled = self._mode is _Mode.FOLLOWING and self._come_to_rest()
        return self._fold.state if is_settled else None

    @property
    def epoch(self) -> int:
        """The term of the newest leadership held here."""
        return self._term

    async def start(self) -> None:
        """Open the log and begin to take part."""
        await self._log.start(self)

    async def stop(self) -> None:
        """Close the log; what waits is answered with `NotLeader`."""
        await self._log.stop()
        if self._mode is not _Mode.BROKEN:
            self._cease("")

    def submit(self, command: C, done: Done | None = None, size_bytes: int = 512) -> None:
        """Have a command decided in order; never answers before it returns.

        `done` gets the reply (or None) or a `Refused` once what it rests on is committed, and it
        is proven that we still led when it was decided; or a `QuorateError`: `Overloaded` surely without
        effect, `NotLeader` with unknown outcome, others when our own code failed. `size_bytes` is
        what the command weighs in queue and batch; one that is `OWED` is never turned away.
        """
        if self._mode not in (_Mode.TAKING_OVER, _Mode.SERVING):
            self._answer_soon(done, NotLeader(self._log.leader))
        elif self._queue.offer(Queued(command, done, size_bytes)):
            self._schedule_turn()
        else:
            self._probe.overloaded()
            self._answer_soon(done, Overloaded("too many commands wait"))

    def query(self, view: Callable[[S], T], done: Callable[[T | QuorateError], None]) -> None:
        """Answer with a linearizable view; it must not share what `apply` changes in place."""
        if self._queries >= self._limits.queue_commands_max:
            self._probe.overloaded()
            self._answer_soon(done, Overloaded("too many queries wait"))
            return
        self._queries += 1

        def answer(is_proven: bool) -> None:
            self._queries -= 1
            self._view(view, done, is_proven)

        self._log.read_barrier(answer)

    # What the log calls.

    def restore(self, snapshot: bytes | None, index: int) -> None:
        """Begin at a snapshot."""
        try:
            self._fold.restore(snapshot, index)
        except Exception as error:
            raise self._break("a snapshot cannot be loaded", error) from error

    def committed(self, entries: Sequence[Committed]) -> None:
        """Fold others' entries; release what waited for our own."""
        is_wrong = self._mode is _Mode.FOLLOWING and not self._fold.has_foreseen(entries)
        if self._mode is _Mode.BROKEN or (is_wrong and not self._come_to_rest()):
            return
        try:
            landed = self._fold.advance(entries)
        except Exception as error:
            raise self._break("a committed entry cannot be folded", error) from error
        self._outbox.release(self._fold.committed)
        self.on_answered()  # whoever asked waits for that, and for nothing below
        now_s = asyncio.get_running_loop().time()
        for flight in landed:
            self._probe.committed(now_s - flight.appended_s)
        if self._queue or self._is_take_over_due:  # there may be room for more
            self._schedule_turn()

    def snapshot(self) -> Capture | None:
        """Return the state of the head, to be dumped before it changes."""
        is_ahead = self._mode is _Mode.FOLLOWING and not self._fold.is_at_rest
        if is_ahead or self._mode is _Mode.BROKEN:
            return None  # where it is ahead its log may hold something else by now
        return Capture(self._fold.head, partial(self._machine.dump, self._fold.state))

    def lead(self, term: int) -> None:
        """Take over: the machine's own command goes first, everything else waits for it."""
        if self._mode is _Mode.BROKEN:
            return
        if self._mode is not _Mode.FOLLOWING:
            self._cease("")
        if self._come_to_rest():
            self._term = term
            self._stamps.begin(self._fold.state.now_ns)
            self._take_over()

    def follow(self, leader: str) -> None:
        """Drop the head; the outcome of what waited for it is unknown here."""
        if self._mode is not _Mode.BROKEN:
            self._cease(leader)
            self.on_follow(leader)

    def broken(self, error: Broken) -> None:
        """Stop for good."""
        if self._mode is not _Mode.BROKEN:
            self._break("the log is lost", error)

    # Turns.

    def _schedule_turn(self) -> None:
        if not self._is_turn_due:
            self._is_turn_due = True
            asyncio.get_running_loop().call_soon(self._turn)

    def _turn(self) -> None:
        self._is_turn_due = False
        is_free, counts = self._log.window_free > 0, (0, 0)
        if self._mode is _Mode.TAKING_OVER and self._is_take_over_due and is_free:
            self._is_take_over_due = False
            command = self._machine.take_over(self._term, self._log.name)
            counts = self._run([Queued(command, self._taken_over, 0)])
        elif self._mode is _Mode.SERVING and self._queue and is_free:
            counts = self._run(self._queue.take_batch())
            if self._queue:
                self._schedule_turn()
        # What was appended leaves first: followers, and whoever asked, wait for that.
        asyncio.get_running_loop().call_soon(self._see_to_rest, *counts)

    def _see_to_rest(self, commands: int, events: int) -> None:
        """Tell what the turn was, and be called when the state has something to do."""
        if commands:
            self._probe.batch(commands, events)
        self._probe.queued(len(self._queue))
        if self._mode is _Mode.SERVING and not self._is_ticking:
            self._ticker.arm(self._machine.due(self._fold.state))

    def _run(self, batch: list[Queued[C]]) -> tuple[int, int]:
        """Decide, fold and append one batch; what cannot be folded or logged is undone.

        Returns how many commands were decided, and the number of their events.
        """
        state = self._fold.state
        logged_ns, state.now_ns = state.now_ns, self._stamps.now_ns()
        now_ns = state.now_ns
        decided = self._decider.decide_all(state, batch, now_ns)
        if not decided.events:
            state.now_ns = logged_ns  # the state depends on the log alone
        elif (error := self._append(now_ns, decided.events)) is not None:
            self._undo(batch, error)
            return 0, 0
        self._put(decided)
        if decided.failed is not None:
            self._queue.put_back(batch[len(decided.answers) :])
            self._fold_again(decided.failed)
        self._outbox.release(self._fold.committed)
        return len(decided.answers), len(decided.events)

    def _put(self, decided: Decided[E, F]) -> None:
        """Hold the answers; a commit proves those of a batch that made an entry, others a round."""
        answers = decided.answers
        if decided.events or not any(map(self._is_revealing, answers)):
            self._outbox.put(self._fold.head, answers)
            return
        number = self._outbox.put_unproven(self._fold.head, answers)
        self._log.read_barrier(partial(self._prove, number))

    def _is_revealing(self, answer: Answer[F]) -> bool:
        """Whether somebody else is told of the state."""
        is_own = self._mode is _Mode.TAKING_OVER or answer.done in (None, self._ticked)
        return not (is_own or isinstance(answer.reply, QuorateError))

    def _prove(self, number: int, is_proven: bool) -> None:
        if is_proven:  # if not, everything is answered when we follow
            self._outbox.prove(number)
            self._outbox.release(self._fold.committed)

    def _append(self, stamp_ns: int, events: Sequence[E]) -> Exception | None:
        """Append one entry, or return why that could not be."""
        try:
            payload = self._machine.encode(stamp_ns, events)
            index = self._log.append(payload)
        except Exception as error:
            return error
        self._fold.extend(Flight(index, payload, asyncio.get_running_loop().time()))
        return None

    def _undo(self, batch: list[Queued[C]], error: Exception) -> None:
        """The head holds events that no entry does: fold it again without them."""
        if isinstance(error, Broken):
            self._queue.put_back(batch)
            self._break("the log takes no more", error)
        elif isinstance(error, NotLeader):
            self._queue.put_back(batch)
            self._cease(error.leader, is_dirty=True)
            self.on_follow(error.leader)
        elif len(batch) > 1:
            log.warning("a batch cannot be logged, trying its commands singly", error=str(error))
            self._queue.put_back(batch, is_singly=True)
            self._fold_again(error)
        else:
            self._outbox.put(self._fold.head, [self._decider.fault("append", batch[0], error)])
            self._fold_again(error)
            self._outbox.release(self._fold.committed)

    def _view(self, view: Callable[[S], T], done: Done, is_proven: bool) -> None:
        """Take the view of the head, to be released when the head is committed."""
        if not is_proven or self._mode not in (_Mode.TAKING_OVER, _Mode.SERVING):
            self._outbox.answer(done, NotLeader(self._log.leader))
            return
        reply: T | QuorateError
        try:
            reply = view(self._fold.state)
        except Exception as error:
            log.exception("a view failed")
            self._probe.faulted("view")
            reply = QuorateError(f"INTERNAL: view failed: {error!r}")
        self._outbox.put(self._fold.head, [Answer(done, reply)])
        self._outbox.release(self._fold.committed)

    def _answer_soon(self, done: Done | None, fault: QuorateError) -> None:
        asyncio.get_running_loop().call_soon(self._outbox.answer, done, fault)

    # Leadership.

    def _take_over(self) -> None:
        self._machine.drop_soft(self._fold.state)
        self._mode = _Mode.TAKING_OVER
        self._is_take_over_due = True
        self._schedule_turn()

    def _taken_over(self, reply: object) -> None:
        if self._mode is not _Mode.TAKING_OVER:
            return
        if isinstance(reply, Refused | QuorateError):
            self._break("leadership cannot be taken over", Diverged(str(reply)))
            return
        self._mode = _Mode.SERVING
        self._probe.serving(self._term)
        self.on_lead(self._term)
        self._schedule_turn()

    def _fold_again(self, error: Exception) -> None:
        """Make the head what the log and our payloads in flight say, and take over anew."""
        if self._mode is _Mode.TAKING_OVER:
            self._break("leadership cannot be taken over", error)
            return
        if self._rewind(is_keeping_flights=True):
            self._stop_ticking()
            self.on_follow("")
            self._take_over()

    def _cease(self, leader: str, *, is_dirty: bool = False) -> None:
        was_leading = self._mode is not _Mode.FOLLOWING
        self._mode = _Mode.FOLLOWING
        self._is_take_over_due = False
        self._stop_ticking()
        if is_dirty and not self._rewind(is_keeping_flights=False):
            return
        self._machine.drop_soft(self._fold.state)
        self._fail_waiting(NotLeader(leader))
        if was_leading:
            self._probe.serving(0)

    def _come_to_rest(self) -> bool:
        """Make the state what is committed; False when it cannot be folded again."""
        return self._fold.is_at_rest or self._rewind(is_keeping_flights=False)

    def _rewind(self, *, is_keeping_flights: bool) -> bool:
        started_s = asyncio.get_running_loop().time()
        try:
            self._fold.rewind(self._log, is_keeping_flights=is_keeping_flights)
        except Exception as error:
            self._break("the log cannot be folded again", error)
            return False
        self._probe.refolded(asyncio.get_running_loop().time() - started_s)
        return True

    def _break(self, why: str, error: Exception) -> Broken:
        """Stop for good: nothing more is decided, answered with success, or snapshotted."""
        broken = error if isinstance(error, Broken) else Diverged(f"{why}: {error!r}")
        # A Broken says by itself what is wrong; anything else is our own fault, to be found.
        trace = None if isinstance(error, Broken) else error
        log.error("the loop stops for good", why=why, reason=str(error), exc_info=trace)
        self._mode = _Mode.BROKEN
        self._stop_ticking()
        self._fail_waiting(broken)
        self.on_broken(broken)
        return broken

    def _fail_waiting(self, fault: QuorateError) -> None:
        self._outbox.fail(fault)
        for queued in self._queue.take_all():
            self._outbox.answer(queued.done, fault)

    def _tick(self) -> None:
        due_ns = self._machine.due(self._fold.state)
        if due_ns is None or due_ns > self._stamps.now_ns():
            self._ticker.arm(due_ns)
            return
        self._is_ticking = True
        self._queue.put_back([Queued(self._machine.tick(), self._ticked, 0)])
        self._schedule_turn()

    def _ticked(self, reply: object) -> None:
        self._is_ticking = False
        if isinstance(reply, QuorateError):
            self._ticker.back_off()
        self._schedule_turn()

    def _stop_ticking(self) -> None:
        self._is_ticking = False
        self._ticker.cancel()
