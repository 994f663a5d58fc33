"""Client for one space (key-value namespace) of a replicated log."""

import asyncio
import os
import secrets
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass, replace

from protocol.errors import QuorateError
from rlog.client.batching import Batcher, ResultCallback, run_as_task
from rlog.client.consistent_read import (
    ConsistentRead,
    changes_of,
    fetch_parts,
    items_of,
    read_with_retries,
)
from rlog.client.requests import Refusal, RequestClient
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

WAIT_NS = 5_000_000_000  # How long the leader may hold a long poll before it responds empty.
POLL_S = 0.2  # Minimum interval between polls that return no changes.
LEASE_SAFETY_FACTOR = 0.9  # Share of the TTL that is relied on; the leader's clock may run 5% fast.
# Items per batch: the most changes that a transaction allows. A log entry has a high fixed cost.
BATCH_MAX = 256
BATCH_BYTES_MAX = 384 << 10  # Leaves room for per-item overhead within a transaction's 512 KiB.
STREAM_S = 0.02  # Minimum interval between polls that return changes.


@dataclass(frozen=True, slots=True)
class HeldLease:
    """A lease that this process acquired. `StateClient.acquire` and `renew` return one.

    `token` is the fencing token, which is higher for each new holder. Rely on the lease only until
    `until_s`, which is 90% of the TTL after the request was sent, to allow for clock drift.
    """

    name: str
    token: int
    until_s: float  # On the clock of `loop.time()`.
    ttl_s: float = 0.0  # The TTL that each renewal grants.


class PollThrottle:
    """Limit the polling rate of one watcher. Create it just before sending the request."""

    def __init__(self) -> None:
        self._sent_s = asyncio.get_running_loop().time()

    async def wait(self, *, has_changes: bool) -> None:
        """Sleep until the minimum interval since the request has passed."""
        passed_s = asyncio.get_running_loop().time() - self._sent_s
        await asyncio.sleep(max(0.0, (STREAM_S if has_changes else POLL_S) - passed_s))


class StateClient:
    """Client for the keys and leases of one space, a key-value namespace in a replicated log.

    Get one from `Connection.space`, or use `schedulers.keeper.StateClient` in a framework. The
    first write creates the space, and only the principal that created it can use it. Keys are
    strings of printable characters and values are bytes. Each write advances the space's revision,
    and a key's version is the revision that last wrote it.

    Reads are linearizable, and a write is committed when its call returns. Tasks on one event loop
    can call the methods concurrently. A request is retried across failovers and takes effect at
    most once, because writes carry idempotency tokens and leases name their holder.

    Every method that sends a request can raise:
    - `Refusal`: the request had no effect. The reason is OTHER_OWNER if another principal owns the
      space, and TOO_MANY if 1,024 requests are already pending. Each method lists its further
      reasons.
    - `TimedOut`: no leader responded before the deadline. A write may or may not have been applied.
    - `Denied`: every member rejected the credentials.
    - `Disconnected`: the connection was closed while the request was pending.
    - `Overloaded`: 65,536 calls are already waiting to be batched.
    - `RuntimeError`: the connection is not open.
    """

    def __init__(self, asking: RequestClient, space: str) -> None:
        """Use `space` through the connection `asking`, which the caller opens and closes."""
        self.requests = asking
        self.asking = asking  # Alias for programs that use the earlier name.
        self.space = space
        self.uses_reserve = False
        self._token_prefix = ""  # Random, so that no other client produces the same tokens.
        self._process = self._tokens = 0
        bounds = {"items_max": BATCH_MAX, "bytes_max": BATCH_BYTES_MAX}
        self._stores: Batcher[tuple[str, bytes], int] = Batcher(self._store_all, Refusal, **bounds)
        self._fetches: Batcher[str, Item | None] = Batcher(
            run_as_task(self._fetch_all), Refusal, **bounds
        )

    def with_reserve(self) -> "StateClient":
        """Internal: return a client whose transactions and appends may use the principal's reserve.

        It shares this client's connection. Its user must keep within `Writer.quotas` itself.
        """
        client = StateClient(self.requests, self.space)
        client.uses_reserve = True
        return client

    def token(self) -> str:
        """Return a new idempotency token, by which the log recognizes a retried request."""
        process = os.getpid()
        if self._process != process:  # A forked child must not repeat its parent's tokens.
            self._process, self._token_prefix = process, secrets.token_hex(10)
        self._tokens += 1
        return f"{self._token_prefix}{self._tokens:012x}"

    # Keys

    async def fetch(self, *keys: str) -> dict[str, Item]:
        """Return the `Item` (value and version) of each key that exists, all at one revision.

        Keys that do not exist are left out. Concurrent single-key fetches are batched.
        Raises: TypeError if a key is not a str; Refusal COMPACTED as for `fetch_all`.
        """
        for key in keys:
            if not isinstance(key, str):  # A bad key would fail its whole batch.
                raise TypeError(f"the key {key!r} is {type(key).__name__}, not str")
        # Keys are sent one per line, so an unprintable key could be read as several.
        if len(keys) == 1 and keys[0].isprintable():
            item = await self._fetches.submit(keys[0], len(keys[0]))
            return {} if item is None else {item.key: item}
        return await self.fetch_all(keys)

    async def fetch_all(self, keys: Sequence[str]) -> dict[str, Item]:
        """Return the `Item` of each key that exists, all at one revision, for any number of keys.

        Large results take several requests.
        Raises: Refusal COMPACTED if, in 10 successive attempts, concurrent writes overflowed the
        watch history between two requests.
        """
        keys = [key for key in keys if key.isprintable()]  # Stored keys are always printable.
        return (await self._read_consistently("", lambda view: view.read_some(keys))).items

    async def _fetch_all(self, keys: Sequence[str]) -> list[Item | None]:
        """Fetch a batch of single keys. The results may come from different revisions."""
        found: dict[str, Item] = {}
        async for response in fetch_parts(
            self.requests.request, self.space, tuple(dict.fromkeys(keys))
        ):
            found.update((item.key, item) for item in items_of(response))
        return [found.get(key) for key in keys]

    async def store(
        self, key: str, value: bytes, version: int | None = None, held: Iterable[HeldLease] = ()
    ) -> int:
        """Store `value` under `key` and return the key's new version.

        If `version` is given, the key must currently have that version; 0 means that it must not
        exist. Every lease in `held` must still be held. Concurrent stores without `version` or
        `held` are batched and may share one revision.
        Raises: TypeError unless the key is a str and the value is bytes; Refusal as for `transact`.
        """
        held = tuple(held)
        if not isinstance(key, str):
            raise TypeError(f"the key {key!r} is {type(key).__name__}, not str")
        if not isinstance(value, bytes):  # A bad value would fail its whole batch.
            raise TypeError(f"the value of {key!r} is {type(value).__name__}, not bytes")
        is_name = bool(key) and key.isprintable()  # An invalid key is sent alone and refused.
        if version is None and not held and is_name and not self.uses_reserve:
            return await self._stores.submit((key, value), len(key) + len(value), key)
        return await self.transact((Change(key, value),), _conditions(key, version), held)

    def _store_all(
        self, pairs: Sequence[tuple[str, bytes]], on_result: ResultCallback[int]
    ) -> None:
        def response(outcome: SpaceAnswer | QuorateError) -> None:
            if isinstance(outcome, QuorateError):
                on_result(outcome)
                return
            assert isinstance(outcome, Transacted)
            on_result([outcome.revision] * len(pairs))

        keys, values = zip(*pairs, strict=True)
        call = self.requests.next_call_id()
        request = Store(call, self.space, self.token(), pack_names(keys), pack(values))
        self.requests.submit(request, response)

    async def expunge(
        self, key: str, version: int | None = None, held: Iterable[HeldLease] = ()
    ) -> None:
        """Delete `key`. Deleting a key that does not exist succeeds.

        `version` and `held` are conditions, as for `store`.
        Raises: Refusal as for `transact`.
        """
        await self.transact((Change(key, is_expunged=True),), _conditions(key, version), held)

    async def names(self, prefix: str = "") -> list[str]:
        """Return the sorted keys that start with `prefix`, all at one revision.

        Raises: Refusal COMPACTED as for `fetch_all`.
        """
        return sorted((await self._read_consistently(prefix, ConsistentRead.read_names)).items)

    async def read(self, prefix: str = "") -> ConsistentRead:
        """Return the keys that start with `prefix` and their values, all at one revision.

        The result has `items` and `revision`. Pass the revision to `watch` to receive later
        changes.
        Raises: Refusal COMPACTED as for `fetch_all`.
        """
        return await self._read_consistently(prefix, ConsistentRead.read_all)

    async def _read_consistently(
        self, prefix: str, read: Callable[[ConsistentRead], Awaitable[None]]
    ) -> ConsistentRead:
        return await read_with_retries(
            lambda: ConsistentRead(self.requests.request, self.space, prefix), read
        )

    async def describe(self) -> SpaceDescribed:
        """Return the space's leases with their holders and its journals with their writers.

        Each list is cut off at 1,000 entries or 256 KiB.
        """
        return await self.requests.request(DescribeSpace(space=self.space), SpaceDescribed)

    async def transact(
        self,
        changes: Sequence[Change],
        conditions: Sequence[Condition] = (),
        held: Iterable[HeldLease] = (),
    ) -> int:
        """Apply all `changes` atomically if every condition holds and every lease in `held` is
        held.

        Return the new revision, which is also the version of every key stored. By default, a
        transaction holds at most 256 changes and 512 KiB, and a value at most 256 KiB.

        Raises: Refusal, with one of these reasons:
        - CONFLICT: a condition failed, or one key is changed twice.
        - FENCED: a lease in `held` or in a change has ended.
        - OVER_QUOTA: a value, the transaction, the space or its owner would exceed a size limit.
        - TOO_MANY: there are too many changes, conditions or spaces.
        - BAD_NAME: a key or the space's name is empty, too long or not printable.
        """
        fences = tuple(Fence(each.name, each.token) for each in held)
        content = (tuple(conditions), fences, tuple(changes))
        request = Transact(0, self.space, self.token(), *content, self.uses_reserve)
        return (await self.requests.request(request, Transacted)).revision

    async def watch(self, prefix: str = "", after: int | None = None) -> AsyncIterator[Revision]:
        """Yield each revision that changes a key starting with `prefix`, in order and without gaps.

        The watch starts after revision `after`; by default, after the revision that is current when
        iteration begins. It never times out and continues across failovers.
        Raises: Refusal COMPACTED if the next revision is no longer in the watch history. `follow`
        recovers from that automatically.
        """
        if after is None:
            now = await self.requests.request_without_deadline(Fetch(space=self.space), Fetched)
            after = now.revision
        while True:
            throttle = PollThrottle()
            request = ReadChanges(0, self.space, prefix, after, WAIT_NS)
            response = await self.requests.request_without_deadline(request, Changes)
            for revision in response.revisions:
                yield Revision(revision.number, changes_of(revision))
            await throttle.wait(has_changes=response.revision > after)
            after = response.revision

    async def follow(self, prefix: str = "") -> AsyncIterator[Revision]:
        """Yield the current keys with `prefix` as one revision, then each change as `watch` does.

        If the caller falls behind the watch history, the keys are read again and the difference is
        yielded as one revision. Applying all yielded changes in order therefore reproduces the
        space's keys. The iterator never ends and never times out.
        """
        known: dict[str, int] | None = None  # The version of each key, as yielded so far.
        while True:
            throttle = PollThrottle()
            try:
                view = ConsistentRead(self.requests.request_without_deadline, self.space, prefix)
                await view.read_all()
                missed = _compare(known or {}, view.items)
                if missed or known is None:
                    yield Revision(view.revision, missed)
                known = {key: item.version for key, item in view.items.items()}
                async for revision in self.watch(prefix, view.revision):
                    yield revision
                    for change in revision.changes:
                        known.pop(change.key, None)
                        if not change.is_expunged:
                            known[change.key] = revision.number
            except Refusal as refusal:
                if refusal.reason != "COMPACTED":
                    raise
                await throttle.wait(has_changes=False)

    async def remove_space(self) -> None:
        """Delete the space with all its keys, leases and journals.

        Raises: Refusal UNKNOWN_SPACE if the space does not exist.
        """
        request = RemoveSpace(0, self.space, self.token())
        await self.requests.request(request, Transacted)

    # Leases

    async def acquire(self, name: str, holder: str, ttl_s: float) -> HeldLease:
        """Acquire the lease `name` for `holder`. It expires unless it is renewed within `ttl_s`.

        This does not wait for the lease to become free and does not renew it; `Election` does both.
        Acquiring again with the same `holder` renews the lease and keeps its token, so each process
        needs a unique holder.
        Raises: Refusal HELD if the lease has another holder; BAD_DURATION if the TTL is out of
        range (by default 0.1 s to one day); BAD_NAME; TOO_MANY.
        """
        sent_s = asyncio.get_running_loop().time()
        request = AcquireLease(0, self.space, name, holder, int(ttl_s * 1e9))
        token = (await self.requests.request(request, Leased)).token
        return HeldLease(name, token, sent_s + LEASE_SAFETY_FACTOR * ttl_s, ttl_s)

    async def renew(self, held: HeldLease) -> HeldLease:
        """Restart the lease's TTL and return the lease with a later `until_s`.

        Raises: Refusal FENCED if the lease has ended.
        """
        sent_s = asyncio.get_running_loop().time()
        await self.requests.request(RenewLease(0, self.space, held.name, held.token), Leased)
        return replace(held, until_s=sent_s + LEASE_SAFETY_FACTOR * held.ttl_s)

    async def release(self, held: HeldLease) -> None:
        """Release the lease and delete the keys that are attached to it.

        Raises: Refusal FENCED if the lease had already ended.
        """
        try:
            await self.requests.request(ReleaseLease(0, self.space, held.name, held.token), Leased)
        except Refusal as refusal:
            # If the request was retried, an earlier attempt may have released the lease.
            if refusal.reason != "FENCED" or not refusal.is_repeated:
                raise


def _compare(known: dict[str, int], items: dict[str, Item]) -> tuple[Change, ...]:
    """Return the changes that turn the keys and versions in `known` into `items`."""
    gone = (Change(key, is_expunged=True) for key in known if key not in items)
    stored = (
        Change(item.key, item.value, lease=item.lease)
        for key, item in items.items()
        if known.get(key) != item.version
    )
    return (*gone, *stored)


def _conditions(key: str, version: int | None) -> tuple[Condition, ...]:
    return () if version is None else (Condition(key, version),)


# Aliases for programs that use the earlier names.
Keeper = StateClient
Held = HeldLease
