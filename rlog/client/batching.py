"""Groups: questions of many callers that travel as one request, and are answered one by one."""

import asyncio
from collections import deque
from collections.abc import Callable, Coroutine, Hashable, Sequence
from functools import partial
from typing import Any, Generic, TypeAlias, TypeVar

from protocol.errors import Fault, Overloaded

UNDER_WAY_MAX = 8  # groups; while so many are asked, what comes gathers in those that wait
WAITING_MAX = 65_536  # questions of one kind that wait; more only makes answers late

Q = TypeVar("Q")
A = TypeVar("A")

Told: TypeAlias = Callable[[Sequence[A] | BaseException], None]
Ask: TypeAlias = Callable[[Sequence[Q], Told[A]], None]
_Asked: TypeAlias = list[tuple[Q, asyncio.Future[A]]]  # each with its answer to come


def in_task(ask: Callable[[Sequence[Q]], Coroutine[Any, Any, Sequence[A]]]) -> Ask[Q, A]:
    """Return how a coroutine asks: what it returns or raises is told."""
    tasks: set[asyncio.Task[None]] = set()  # nobody else holds them

    async def run(questions: Sequence[Q], told: Told[A]) -> None:
        outcome: Sequence[A] | BaseException
        try:
            outcome = await ask(questions)
        except asyncio.CancelledError as error:
            told(error)
            raise
        except Exception as error:
            outcome = error
        told(outcome)

    def begin(questions: Sequence[Q], told: Told[A]) -> None:
        task = asyncio.get_running_loop().create_task(run(questions, told))
        tasks.add(task)
        task.add_done_callback(tasks.discard)

    return begin


class _Group(Generic[Q, A]):
    """Questions that are to be asked together."""

    def __init__(self) -> None:
        self.asked: _Asked[Q, A] = []
        self.marks: set[Hashable] = set()
        self.size_bytes = 0


class Grouping(Generic[Q, A]):
    """Asks together what is asked in one turn of the event loop, and while others are under way.

    A request costs every master a message, a decision and its part of a write, whatever it holds.
    Groups are asked in the order of their questions. One that is refused is asked again question
    by question, for each to have its own answer.
    """

    def __init__(
        self,
        ask: Ask[Q, A],
        refusal: type[Fault],
        *,
        questions_max: int,
        bytes_max: int,
    ) -> None:
        """`ask` begins to ask some questions, and tells the answers once it has them, or an error.

        That is a `refusal` when all of them were refused and nothing has changed.
        """
        self._ask = ask
        self._refusal = refusal
        self._questions_max = questions_max
        self._bytes_max = bytes_max
        self._groups: deque[_Group[Q, A]] = deque()
        self._waiting = 0
        self._under_way = 0
        self._is_due = False

    def ask(
        self, question: Q, size_bytes: int, mark: Hashable | None = None
    ) -> "asyncio.Future[A]":
        """Return the answer to come. Questions of one `mark` are not asked in one group.

        Raises: Overloaded.
        """
        if self._waiting >= WAITING_MAX:
            raise Overloaded(f"{WAITING_MAX} questions wait to be asked already")
        loop = asyncio.get_running_loop()
        future: asyncio.Future[A] = loop.create_future()
        group = self._group_for(size_bytes, mark)
        group.asked.append((question, future))
        group.size_bytes += size_bytes
        if mark is not None:
            group.marks.add(mark)
        self._waiting += 1
        if not self._is_due and self._under_way < UNDER_WAY_MAX:
            self._is_due = True
            loop.call_soon(self._send)
        return future

    def _group_for(self, size_bytes: int, mark: Hashable | None) -> _Group[Q, A]:
        if self._groups:
            newest = self._groups[-1]
            is_full = (
                len(newest.asked) >= self._questions_max
                or newest.size_bytes + size_bytes > self._bytes_max
            )
            if not is_full and (mark is None or mark not in newest.marks):
                return newest
        self._groups.append(_Group())
        return self._groups[-1]

    def _send(self) -> None:
        self._is_due = False
        while self._groups and self._under_way < UNDER_WAY_MAX:
            group = self._groups.popleft()
            self._waiting -= len(group.asked)
            self._under_way += 1
            self._ask_next(deque([group.asked]))

    def _ask_next(self, parts: deque[_Asked[Q, A]]) -> None:
        """Ask what is left of a group, one part after the other."""
        if parts:
            part = parts.popleft()
            told = partial(self._answer, parts, part)
            try:
                self._ask([question for question, _ in part], told)
            except Exception as error:
                asyncio.get_running_loop().call_soon(told, error)
            return
        self._under_way -= 1
        if self._groups and not self._is_due:
            self._is_due = True
            asyncio.get_running_loop().call_soon(self._send)

    def _answer(
        self,
        parts: deque[_Asked[Q, A]],
        part: _Asked[Q, A],
        outcome: Sequence[A] | BaseException,
    ) -> None:
        if isinstance(outcome, self._refusal) and len(part) > 1:
            parts.extend([each] for each in part)
        elif isinstance(outcome, BaseException):
            for _, future in part:
                if not future.done():  # who asked may have given up
                    future.set_exception(outcome)
        else:
            for (_, future), answer in zip(part, outcome, strict=True):
                if not future.done():
                    future.set_result(answer)
        self._ask_next(parts)
