"""The keeper: one space of a log, as a program uses it, through whichever member leads."""

import asyncio
import os
import secrets
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass, replace

from protocol.errors import Fault
from rlog.client.batching import Grouping, Told, in_task
from rlog.client.consistent_read import Picture, changes_of, fetch_parts, items_of, see
from rlog.client.requests import Asking, Refusal
from rlog.kv.messages import (
    AcquireLease,
    Change,
    Changes,
    Condition,
    DescribeSpace,
    Fence,
    Fetch,
    Fetched,
    Item,
    Leased,
    ReadChanges,
    ReleaseLease,
    RemoveSpace,
    RenewLease,
    Revision,
    SpaceAnswer,
    SpaceDescribed,
    Store,
    Transact,
    Transacted,
)
from rlog.kv.packed import pack, pack_names

WAIT_NS = 5_000_000_000  # what a leader may keep us waiting for before it says "nothing new"
POLL_S = 0.2  # between looks for news where the leader does not wait
BELIEVED_PART = 0.9  # of a lease's time: the leader's clock may run a twentieth faster than ours
# Of one group: as many changes as a transaction may have. An entry costs much whatever it holds.
GROUP_MAX = 256
GROUP_BYTES_MAX = 384 << 10  # with keys and what records count for, a transaction's 512 KiB
STREAM_S = 0.02  # between looks while there is always more: one watcher asks at most so often


@dataclass(frozen=True, slots=True)
class Held:
    """A lease in our hands, and until when we may rely on it by this process' own clock."""

    name: str
    token: int
    until_s: float  # as `loop.time()`
    ttl_s: float = 0.0  # after each renewal


class Pace:
    """How soon one who follows asks again, from when it asked: it leaves others their part."""

    def __init__(self) -> None:
        self._asked_s = asyncio.get_running_loop().time()

    async def rest(self, *, is_news: bool) -> None:
        """Return when it is time; at once if the answer came late, because it had to wait."""
        passed_s = asyncio.get_running_loop().time() - self._asked_s
        await asyncio.sleep(max(0.0, (STREAM_S if is_news else POLL_S) - passed_s))


class Keeper:
    """One space; any number of requests may wait.

    What is not answered is asked again when another member leads, and means the same then:
    transactions carry tokens, leases name their holder. Only after the deadline is the outcome
    unknown (`TimedOut`).
    """

    def __init__(self, asking: Asking, space: str) -> None:
        self.asking = asking
        self.space = space
        self._origin = ""  # begins our tokens, and nobody else's
        self._process = self._tokens = 0
        bounds = {"questions_max": GROUP_MAX, "bytes_max": GROUP_BYTES_MAX}
        self._stores: Grouping[tuple[str, bytes], int] = Grouping(
            self._store_all, Refusal, **bounds
        )
        self._fetches: Grouping[str, Item | None] = Grouping(
            in_task(self._fetch_all), Refusal, **bounds
        )

    def token(self) -> str:
        """Return by what a request is known when it is repeated: it belongs to no other."""
        process = os.getpid()
        if self._process != process:  # who was forked of another has its memory
            self._process, self._origin = process, secrets.token_hex(10)
        self._tokens += 1
        return f"{self._origin}{self._tokens:012x}"

    # Keys

    async def fetch(self, *keys: str) -> dict[str, Item]:
        """Return those of the keys that there are, with value and version, as of one moment.

        Raises: what `fetch_all` raises.
        """
        for key in keys:
            if not isinstance(key, str):  # it would fail all that travels with it
                raise TypeError(f"the key {key!r} is {type(key).__name__}, not str")
        if len(keys) == 1 and keys[0].isprintable():  # there are no others, but it would be several
            item = await self._fetches.ask(keys[0], len(keys[0]))
            return {} if item is None else {item.key: item}
        return await self.fetch_all(keys)

    async def fetch_all(self, keys: Sequence[str]) -> dict[str, Item]:
        """Return the same of any number of keys, as of one moment too.

        It takes as many requests as their values need. Raises: Refusal COMPACTED when time after
        time more was written between two of them than the log keeps.
        """
        keys = [key for key in keys if key.isprintable()]  # there are no others
        return (await self._see("", lambda picture: picture.read_some(keys))).items

    async def _fetch_all(self, keys: Sequence[str]) -> list[Item | None]:
        """Return what many callers asked for: each answer is as of a moment of its own."""
        found: dict[str, Item] = {}
        async for answer in fetch_parts(self.asking.ask, self.space, tuple(dict.fromkeys(keys))):
            found.update((item.key, item) for item in items_of(answer))
        return [found.get(key) for key in keys]

    async def store(
        self, key: str, value: bytes, version: int | None = None, held: Iterable[Held] = ()
    ) -> int:
        """Store a value, if the key has this version (0: does not exist; None: whatever it has).

        Return the new version. What many callers store without conditions may become one revision.
        Raises: Refusal CONFLICT, FENCED, OVER_QUOTA, …
        """
        held = tuple(held)
        if not isinstance(key, str):
            raise TypeError(f"the key {key!r} is {type(key).__name__}, not str")
        if not isinstance(value, bytes):  # it would fail all that travels with it
            raise TypeError(f"the value of {key!r} is {type(value).__name__}, not bytes")
        is_name = bool(key) and key.isprintable()  # others are asked for alone, to be refused
        if version is None and not held and is_name:
            return await self._stores.ask((key, value), len(key) + len(value), key)
        return await self.transact((Change(key, value),), _conditions(key, version), held)

    def _store_all(self, pairs: Sequence[tuple[str, bytes]], told: Told[int]) -> None:
        def answer(outcome: SpaceAnswer | Fault) -> None:
            if isinstance(outcome, Fault):
                told(outcome)
                return
            assert isinstance(outcome, Transacted)
            told([outcome.revision] * len(pairs))

        keys, values = zip(*pairs, strict=True)
        call = self.asking.number()
        request = Store(call, self.space, self.token(), pack_names(keys), pack(values))
        self.asking.begin(request, answer)

    async def expunge(
        self, key: str, version: int | None = None, held: Iterable[Held] = ()
    ) -> None:
        """Remove a key, if it has this version. Raises: Refusal CONFLICT, FENCED."""
        await self.transact((Change(key, is_expunged=True),), _conditions(key, version), held)

    async def names(self, prefix: str = "") -> list[str]:
        """Return all keys that begin so, in order, as of one moment.

        Raises: what `fetch_all` raises.
        """
        return sorted((await self._see(prefix, Picture.read_names)).items)

    async def read(self, prefix: str = "") -> Picture:
        """Return all keys that begin so with what they hold, and the revision of that.

        Raises: what `fetch_all` raises.
        """
        return await self._see(prefix, Picture.read_all)

    async def _see(self, prefix: str, read: Callable[[Picture], Awaitable[None]]) -> Picture:
        return await see(lambda: Picture(self.asking.ask, self.space, prefix), read)

    async def describe(self) -> SpaceDescribed:
        """Return who holds which lease, and who writes which journal."""
        return await self.asking.ask(DescribeSpace(space=self.space), SpaceDescribed)

    async def transact(
        self,
        changes: Sequence[Change],
        conditions: Sequence[Condition] = (),
        held: Iterable[Held] = (),
    ) -> int:
        """Make all changes at once if all conditions hold and all leases are held; else none.

        Return the revision, which is the version of every key stored. Raises: Refusal CONFLICT,
        FENCED, OVER_QUOTA, TOO_MANY, BAD_NAME, OTHER_OWNER.
        """
        fences = tuple(Fence(each.name, each.token) for each in held)
        request = Transact(0, self.space, self.token(), tuple(conditions), fences, tuple(changes))
        return (await self.asking.ask(request, Transacted)).revision

    async def watch(self, prefix: str = "", after: int | None = None) -> AsyncIterator[Revision]:
        """Yield every revision that changes keys which begin so, in order, without a gap.

        `after` is a revision seen before; None: from now on. Raises: Refusal COMPACTED when it
        was too long ago: `follow` begins with what there is, and goes on over that too.
        """
        if after is None:
            now = await self.asking.ask_patiently(Fetch(space=self.space), Fetched)
            after = now.revision
        while True:
            pace = Pace()
            request = ReadChanges(0, self.space, prefix, after, WAIT_NS)
            answer = await self.asking.ask_patiently(request, Changes)
            for revision in answer.revisions:
                yield Revision(revision.number, changes_of(revision))
            await pace.rest(is_news=answer.revision > after)
            after = answer.revision

    async def follow(self, prefix: str = "") -> AsyncIterator[Revision]:
        """Yield all keys that begin so as one revision, and then every later one as `watch` does.

        Who was away for longer than the log keeps is told what is different now as one revision. So
        nothing ends this but its caller, and who makes all changes has what the space has.
        """
        known: dict[str, int] | None = None  # versions
        while True:
            pace = Pace()
            try:
                picture = Picture(self.asking.ask_patiently, self.space, prefix)
                await picture.read_all()
                missed = _compare(known or {}, picture.items)
                if missed or known is None:
                    yield Revision(picture.revision, missed)
                known = {key: item.version for key, item in picture.items.items()}
                async for revision in self.watch(prefix, picture.revision):
                    yield revision
                    for change in revision.changes:
                        known.pop(change.key, None)
                        if not change.is_expunged:
                            known[change.key] = revision.number
            except Refusal as refusal:
                if refusal.reason != "COMPACTED":
                    raise
                await pace.rest(is_news=False)

    async def remove_space(self) -> None:
        """Remove the space with all that is in it now. Raises: Refusal UNKNOWN_SPACE."""
        request = RemoveSpace(0, self.space, self.token())
        await self.asking.ask(request, Transacted)

    # Leases

    async def acquire(self, name: str, holder: str, ttl_s: float) -> Held:
        """Take a lease that nobody else holds; it ends unless renewed within `ttl_s`.

        Raises: Refusal HELD, BAD_DURATION, …
        """
        asked_s = asyncio.get_running_loop().time()
        request = AcquireLease(0, self.space, name, holder, int(ttl_s * 1e9))
        token = (await self.asking.ask(request, Leased)).token
        return Held(name, token, asked_s + BELIEVED_PART * ttl_s, ttl_s)

    async def renew(self, held: Held) -> Held:
        """Hold a lease for its whole time again. Raises: Refusal FENCED when it has ended."""
        asked_s = asyncio.get_running_loop().time()
        await self.asking.ask(RenewLease(0, self.space, held.name, held.token), Leased)
        return replace(held, until_s=asked_s + BELIEVED_PART * held.ttl_s)

    async def release(self, held: Held) -> None:
        """Give a lease back. Raises: Refusal FENCED when it has ended."""
        try:
            await self.asking.ask(ReleaseLease(0, self.space, held.name, held.token), Leased)
        except Refusal as refusal:
            if refusal.reason != "FENCED" or not refusal.is_repeated:  # or it was done before
                raise


def _compare(known: dict[str, int], items: dict[str, Item]) -> tuple[Change, ...]:
    """Return what makes of keys with these versions what there is now."""
    gone = (Change(key, is_expunged=True) for key in known if key not in items)
    stored = (
        Change(item.key, item.value, lease=item.lease)
        for key, item in items.items()
        if known.get(key) != item.version
    )
    return (*gone, *stored)


def _conditions(key: str, version: int | None) -> tuple[Condition, ...]:
    return () if version is None else (Condition(key, version),)
