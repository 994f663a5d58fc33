"""Many keys as they were at one revision, though no answer holds them all."""

from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from itertools import accumulate, takewhile
from typing import Protocol, TypeVar

from rlog.client.requests import Refusal
from rlog.kv.messages import (
    Change,
    Changes,
    Fetch,
    Fetched,
    Item,
    ListNames,
    Names,
    ReadChanges,
    Revision,
    SpaceRequest,
)
from rlog.kv.packed import pack_names, unpack, unpack_names, unpack_numbers

KEYS_MAX = 1000  # named in one request
CHARS_MAX = 128 << 10  # of their names, beyond the first: half a MiB at most
TRIES = 10  # until a picture is given up; each fails where more is written than the log keeps
NAMED = Item()  # of a key that was listed and not fetched

A = TypeVar("A")


class Ask(Protocol):
    """`Asking.ask`, or the same with more patience."""

    async def __call__(self, request: SpaceRequest, kind: type[A]) -> A: ...


def items_of(answer: Fetched) -> list[Item]:
    """Return what was found, however it travelled."""
    keys, versions = unpack_names(answer.keys), unpack_numbers(answer.versions)
    plain = zip(keys, unpack(answer.values), versions, strict=True)
    return [*answer.items, *(Item(*one) for one in plain)]


def changes_of(revision: Revision) -> tuple[Change, ...]:
    """Return all that a revision changed, however it travelled."""
    stored = zip(revision.keys, revision.values, strict=True)
    return (*revision.changes, *(Change(*one) for one in stored))


async def fetch_parts(ask: Ask, space: str, keys: Sequence[str]) -> AsyncIterator[Fetched]:
    """Yield what there is of some keys, in as many answers as it needs; each as of its own time."""
    while keys:
        sizes = accumulate(map(len, keys[1:KEYS_MAX]))
        count = 1 + sum(1 for _ in takewhile(CHARS_MAX.__ge__, sizes))
        answer = await ask(Fetch(0, space, pack_names(keys[:count])), Fetched)
        yield answer
        keys = keys[max(1, answer.considered) :]


class Picture:
    """Keys of a space, those of a prefix or some; all as of `revision`.

    What has changed since the answer before is taken in with each answer, so it matters only what
    is written between two of them. When the log does not keep even that, reading raises COMPACTED.
    """

    def __init__(self, ask: Ask, space: str, prefix: str = "") -> None:
        self.items: dict[str, Item] = {}
        self.revision = 0
        self._ask, self._space, self._prefix = ask, space, prefix
        self._wanted: frozenset[str] | None = None  # None: all
        self._is_begun = False

    async def read_names(self) -> None:
        """Have all keys of the prefix, without what they hold."""
        after, is_more = "", True
        while is_more:
            request = ListNames(0, self._space, self._prefix, after)
            answer = await self._ask(request, Names)
            await self._add(dict.fromkeys(answer.names, NAMED), answer.revision)
            is_more = answer.is_more
            after = answer.names[-1] if is_more else ""

    async def read_all(self) -> None:
        """Have all keys of the prefix, and what they hold."""
        await self.read_names()
        await self._fetch(tuple(self.items))

    async def read_some(self, keys: Sequence[str]) -> None:
        """Have those of the keys that there are."""
        self._wanted = frozenset(keys)
        self._prefix = _prefix_of(keys) if keys else ""
        await self._fetch(keys)

    async def refresh(self) -> None:
        """Take in all that has changed since."""
        while await self._take_news():
            pass

    async def _fetch(self, keys: Sequence[str]) -> None:
        async for answer in fetch_parts(self._ask, self._space, keys):
            await self._add({item.key: item for item in items_of(answer)}, answer.revision)

    async def _add(self, found: dict[str, Item], revision: int) -> None:
        """Add what is true at a later revision, and then make all changes until there.

        Of each key the last change counts, so it does no harm to make one that was seen already.
        """
        self.items |= found
        if not self._is_begun:
            self._is_begun, self.revision = True, revision
        is_there = revision >= self.revision
        while is_there and self.revision < revision:
            before = self.revision
            await self._take_news()
            is_there = self.revision > before
        if not is_there:
            raise Refusal("COMPACTED", f"space {self._space} was removed while it was read")

    async def _take_news(self) -> bool:
        """Make the next changes; return whether there are more."""
        request = ReadChanges(0, self._space, self._prefix, self.revision)
        news = await self._ask(request, Changes)
        for revision in news.revisions:
            for change in changes_of(revision):
                if self._wanted is None or change.key in self._wanted:
                    self._take(change, revision.number)
        self.revision = news.revision
        return news.is_more

    def _take(self, change: Change, version: int) -> None:
        if change.is_expunged:
            self.items.pop(change.key, None)
        else:
            self.items[change.key] = Item(change.key, change.value, version, change.lease)


def _prefix_of(keys: Sequence[str]) -> str:
    """Return what all of the keys begin with."""
    alike = takewhile(lambda pair: pair[0] == pair[1], zip(min(keys), max(keys), strict=False))
    return "".join(char for char, _ in alike)


async def see(make: Callable[[], Picture], read: Callable[[Picture], Awaitable[None]]) -> Picture:
    """Return a picture that was read, begun anew when more has changed than the log keeps.

    Raises: Refusal COMPACTED when that was in vain so often.
    """
    tries = 0
    while True:
        picture, tries = make(), tries + 1
        try:
            await read(picture)
        except Refusal as refusal:
            if refusal.reason != "COMPACTED" or tries == TRIES:
                raise
        else:
            return picture
