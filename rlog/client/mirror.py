"""A copy of a space's keys in this process, that is as new as any read of it needs."""

import asyncio
import contextlib

from rlog.client.consistent_read import Picture
from rlog.client.keeper import Keeper
from rlog.client.requests import Refusal
from rlog.kv.messages import Item


class _Question:
    """What is new? Many wait for the one answer: a future for each would cost more than that."""

    __slots__ = ("_error", "_is_over", "answer")

    def __init__(self) -> None:
        self._is_over = False
        self._error: BaseException | None = None
        self.answer = _make_future()

    def end(self, error: BaseException | None = None) -> None:
        """Let all go on, or fail."""
        self._is_over, self._error = True, error
        if self.answer.cancelled():
            return
        if error is None:
            self.answer.set_result(None)
        else:
            self.answer.set_exception(error)

    async def outlast(self) -> None:
        """Wait on after the answer was cancelled: who gave up may have been somebody else.

        Raises: CancelledError when it was us, and what the question ended with.
        """
        task = asyncio.current_task()
        while task is not None and not task.cancelling():
            if self._is_over:
                if self._error is not None:
                    raise self._error
                return
            if self.answer.cancelled():
                self.answer = _make_future()
            with contextlib.suppress(asyncio.CancelledError):
                await self.answer
                return
        raise asyncio.CancelledError


def _make_future() -> "asyncio.Future[None]":
    return asyncio.get_running_loop().create_future()


class Mirror:
    """All keys of a space that begin with a prefix, and reads of them that are linearizable.

    A read asks the leader what is new, once for all reads that begin meanwhile, and is answered
    from the copy: any number of keys costs one small request. The copy takes as much memory here
    as the keys and values have bytes.
    """

    def __init__(self, keeper: Keeper, prefix: str = "") -> None:
        self.items: dict[str, Item] = {}  # as of `revision`; to look at, never to change
        self.revision = 0
        self._keeper, self._prefix = keeper, prefix
        self._copy: Picture | None = None  # None: all is to be read anew
        self._next: _Question | None = None  # for those who came after the newest question
        self._asking: asyncio.Task[None] | None = None

    async def fetch(self, key: str) -> Item | None:
        """Return a key as of now; None: there is none.

        Raises: what `refresh` raises.
        """
        question = self._next or self._begin()
        try:
            await question.answer
        except asyncio.CancelledError:
            await question.outlast()
        return self.items.get(key)

    async def refresh(self) -> None:
        """Have everything in `items` that was stored before this call.

        Raises: TimedOut when nobody leads for too long, Refusal OTHER_OWNER, and what
        `Keeper.fetch_all` raises.
        """
        await self.fetch("")

    def _begin(self) -> _Question:
        """Return what ends when everything that is stored now is there."""
        self._next = _Question()
        if self._asking is None:
            self._asking = asyncio.get_running_loop().create_task(self._ask())
        return self._next

    async def _ask(self) -> None:
        """Ask for news as long as anybody waits for some."""
        await asyncio.sleep(0)  # for all that ask in this turn
        while (waiting := self._next) is not None:
            self._next = None
            try:
                await self._catch_up()
            except Exception as error:
                waiting.end(error)
            except asyncio.CancelledError:
                waiting.end(TimeoutError("the event loop ends"))
                raise
            else:
                waiting.end()
            await asyncio.sleep(0)  # those who were answered may ask at once
        self._asking = None

    async def _catch_up(self) -> None:
        if self._copy is not None:
            try:
                await self._copy.refresh()
            except Refusal as refusal:
                if refusal.reason != "COMPACTED":  # what changed since is not kept: read all anew
                    raise
                self._copy = None
        if self._copy is None:
            self._copy = await self._keeper.read(self._prefix)
        self.items, self.revision = self._copy.items, self._copy.revision
