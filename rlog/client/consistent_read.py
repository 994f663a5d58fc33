"""Read many keys at one revision, even if they do not fit in one response."""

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

KEYS_MAX = 1000  # Keys per fetch request.
CHARS_MAX = 128 << 10  # Characters of the keys after the first; at most 512 KiB in UTF-8.
ATTEMPTS_MAX = 10  # An attempt fails if concurrent writes overflow the watch history.
UNFETCHED = Item()  # Placeholder for a key that was listed but not fetched.

A = TypeVar("A")


class RequestFunction(Protocol):
    """The signature of `RequestClient.request` and `RequestClient.request_without_deadline`."""

    async def __call__(self, request: SpaceRequest, kind: type[A]) -> A: ...


def items_of(response: Fetched) -> list[Item]:
    """Return the items of a response, from both its list and its packed columns."""
    keys, versions = unpack_names(response.keys), unpack_numbers(response.versions)
    plain = zip(keys, unpack(response.values), versions, strict=True)
    return [*response.items, *(Item(*one) for one in plain)]


def changes_of(revision: Revision) -> tuple[Change, ...]:
    """Return the changes of a revision, from both its list and its key and value columns."""
    stored = zip(revision.keys, revision.values, strict=True)
    return (*revision.changes, *(Change(*one) for one in stored))


async def fetch_parts(
    ask: RequestFunction, space: str, keys: Sequence[str]
) -> AsyncIterator[Fetched]:
    """Fetch `keys` in as many requests as needed. Each response has its own revision."""
    while keys:
        sizes = accumulate(map(len, keys[1:KEYS_MAX]))
        count = 1 + sum(1 for _ in takewhile(CHARS_MAX.__ge__, sizes))
        response = await ask(Fetch(0, space, pack_names(keys[:count])), Fetched)
        yield response
        keys = keys[max(1, response.considered) :]


class ConsistentRead:
    """Keys of a space as they were at one revision. `StateClient.read` returns one.

    `items` maps each key to its `Item`, and `revision` is the revision at which all of them were
    current. `refresh` advances both.

    A large read takes several requests. After each response, the reader applies the changes made
    since the previous one. The watch history therefore only has to cover the time between two
    responses; if it does not, the read raises `Refusal` COMPACTED.
    """

    def __init__(self, ask: RequestFunction, space: str, prefix: str = "") -> None:
        self.items: dict[str, Item] = {}
        self.revision = 0
        self._request, self._space, self._prefix = ask, space, prefix
        self._wanted: frozenset[str] | None = None  # None selects every key with the prefix.
        self._has_revision = False

    async def read_names(self) -> None:
        """Read all keys with the prefix, without their values."""
        after, is_more = "", True
        while is_more:
            request = ListNames(0, self._space, self._prefix, after)
            response = await self._request(request, Names)
            await self._add(dict.fromkeys(response.names, UNFETCHED), response.revision)
            is_more = response.is_more
            after = response.names[-1] if is_more else ""

    async def read_all(self) -> None:
        """Read all keys with the prefix and their values."""
        await self.read_names()
        await self._fetch(tuple(self.items))

    async def read_some(self, keys: Sequence[str]) -> None:
        """Read the given keys. Keys that do not exist are left out."""
        self._wanted = frozenset(keys)
        self._prefix = _prefix_of(keys) if keys else ""
        await self._fetch(keys)

    async def refresh(self) -> None:
        """Apply all changes made since `revision`.

        Raises: Refusal COMPACTED if those changes are no longer in the watch history.
        """
        while await self._apply_next_changes():
            pass

    async def _fetch(self, keys: Sequence[str]) -> None:
        async for response in fetch_parts(self._request, self._space, keys):
            await self._add({item.key: item for item in items_of(response)}, response.revision)

    async def _add(self, found: dict[str, Item], revision: int) -> None:
        """Add items that were read at a later revision, then apply all changes up to that revision.

        The last change of each key wins, so applying a change that `found` already reflects is
        safe.
        """
        self.items |= found
        if not self._has_revision:
            self._has_revision, self.revision = True, revision
        is_same_space = revision >= self.revision
        while is_same_space and self.revision < revision:
            before = self.revision
            await self._apply_next_changes()
            is_same_space = self.revision > before
        if not is_same_space:
            raise Refusal("COMPACTED", f"space {self._space} was removed while it was read")

    async def _apply_next_changes(self) -> bool:
        """Apply the next page of changes and return whether more remain."""
        request = ReadChanges(0, self._space, self._prefix, self.revision)
        response = await self._request(request, Changes)
        for revision in response.revisions:
            for change in changes_of(revision):
                if self._wanted is None or change.key in self._wanted:
                    self._apply(change, revision.number)
        self.revision = response.revision
        return response.is_more

    def _apply(self, change: Change, version: int) -> None:
        if change.is_expunged:
            self.items.pop(change.key, None)
        else:
            self.items[change.key] = Item(change.key, change.value, version, change.lease)


def _prefix_of(keys: Sequence[str]) -> str:
    """Return the longest common prefix of the keys."""
    alike = takewhile(lambda pair: pair[0] == pair[1], zip(min(keys), max(keys), strict=False))
    return "".join(char for char, _ in alike)


async def read_with_retries(
    make: Callable[[], ConsistentRead], read: Callable[[ConsistentRead], Awaitable[None]]
) -> ConsistentRead:
    """Run a consistent read, restarting it if concurrent writes overflow the watch history.

    Raises: Refusal COMPACTED after `ATTEMPTS_MAX` failed attempts.
    """
    tries = 0
    while True:
        view, tries = make(), tries + 1
        try:
            await read(view)
        except Refusal as refusal:
            if refusal.reason != "COMPACTED" or tries == ATTEMPTS_MAX:
                raise
        else:
            return view


# Aliases for programs that use the earlier names.
Picture = ConsistentRead
Ask = RequestFunction
