"""Simulated clients that use keys, a journal and an election."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import TypeAlias, TypeVar

from protocol.errors import QuorateError
from quorate.testing.loop import Process
from rlog.client.election import Election, Leadership
from rlog.client.journal import Journal, Writer
from rlog.client.mirror import Mirror
from rlog.kv.messages import Change, Condition, Item
from schedulers.framework import Framework
from schedulers.keeper import HeldLease, Refusal, StateClient
from tests.simulation.cluster.checkers import BrokenPromiseError
from tests.simulation.cluster.client import ClientHost
from tests.simulation.cluster.cluster import Cluster
from tests.simulation.kv.checker import KEYS, Appended, Fenced, Found, Ledger, Transaction

SPACE, LED, JOURNAL = "seeded", "led", "seeded"
TTL_S = 1.5
PAUSE_S = 0.3
CONFIRM_S = 0.05
TRUNCATE = 0.02  # of appends
Fetch: TypeAlias = Callable[..., Awaitable[dict[str, Item]]]
T = TypeVar("T")


@dataclass(slots=True)
class Leaders:
    """Who believes to lead: at most one may, by its own clock."""

    cluster: Cluster
    ledger: Ledger
    believing: list[tuple[Process, Leadership]] = field(default_factory=list)

    def add(self, process: Process, leadership: Leadership) -> None:
        """Check that nobody else believes so when one begins to."""
        self.ledger.seen["leaderships"] += 1
        now_s = self.cluster.loop.time()
        self.believing = [
            (other, theirs)
            for other, theirs in self.believing
            if not other.is_dead and not theirs.lost.is_set() and theirs.held.until_s > now_s
        ]
        for other, theirs in self.believing:
            raise BrokenPromiseError(
                f"{process.host} leads under {leadership.token} and {other.host} under "
                f"{theirs.token}, for {theirs.held.until_s - now_s:.3f} s more"
            )
        self.believing.append((process, leadership))


class KeeperHost(ClientHost):
    """One client's machine."""

    def __init__(self, cluster: Cluster, ledger: Ledger, leaders: Leaders, name: str) -> None:
        super().__init__(cluster, name)
        self.ledger, self.leaders, self.rng = ledger, leaders, cluster.rng
        self.values = 0  # made so far, by all its processes
        self.starts = 0
        self.steps_left = 0  # after the storm

    @property
    def is_settled(self) -> bool:
        return self.steps_left <= 0

    @property
    def left(self) -> object:
        return f"{self.steps_left} steps"

    def go_on(self) -> None:
        self.steps_left = 3

    def keeper(self) -> StateClient:
        """Return a keeper of the space that all of them use."""
        framework = Framework(self.name, masters=",".join(self.cluster.addresses))
        return StateClient(framework, SPACE, rng=self.rng)

    async def run(self) -> None:
        self.starts += 1
        async with self.keeper() as keeper, asyncio.TaskGroup() as group:
            group.create_task(self._use_keys(keeper, Mirror(keeper)))
            group.create_task(self._lead(keeper, f"{self.name}-{self.starts}"))
            group.create_task(self._write_unled(keeper))
            group.create_task(self._read_journal(keeper))

    def _make_value(self, prefix: int) -> bytes:
        """Return what nobody else ever stores."""
        self.values += 1
        return f"{prefix}:{self.name}:{self.values}".encode()

    async def _rest(self) -> None:
        await asyncio.sleep(self.rng.expovariate(1 / PAUSE_S))

    # Keys

    async def _use_keys(self, keeper: StateClient, mirror: Mirror) -> None:
        while True:
            await self._rest()
            keys = self.rng.sample(KEYS, self.rng.choice((1, 1, 2, 3)))
            fetch = keeper.fetch if self.rng.random() < 0.5 else partial(self._look, mirror)
            found, versions = await self._fetch(fetch, keys)
            if found is not None and self.rng.random() < 0.7:
                bound = found if self.rng.random() < 0.8 else ()
                written = self.rng.sample(KEYS, self.rng.choice((1, 1, 2)))
                await self._transact(keeper, bound, versions, written)

    async def _look(self, mirror: Mirror, *keys: str) -> dict[str, Item]:
        await mirror.refresh()
        self.ledger.seen["reads of a mirror"] += 1
        return mirror.items

    async def _fetch(self, fetch: Fetch, keys: list[str]) -> tuple[Found | None, dict[str, int]]:
        called = self.ledger.call("fetch", ())
        try:
            items = await fetch(*keys)
        except QuorateError:
            return None, {}
        found = tuple((key, items[key].value if key in items else None) for key in keys)
        self.ledger.close(called, found)
        return found, {key: items[key].version if key in items else 0 for key in keys}

    async def _transact(
        self, keeper: StateClient, bound: Found, versions: dict[str, int], written: Sequence[str]
    ) -> None:
        changes = tuple(
            (key, None if self.rng.random() < 0.1 else self._make_value(0)) for key in written
        )
        called = self.ledger.call("transact", Transaction(bound, changes, None))
        try:
            await keeper.transact(
                [Change(key, value or b"", is_expunged=value is None) for key, value in changes],
                [Condition(key, versions[key]) for key, _ in bound],
            )
        except Refusal as refusal:
            if refusal.reason != "CONFLICT":
                raise
            self.ledger.close(called, Transaction(bound, changes, is_done=False))
        except QuorateError:
            self.ledger.seen["outcome unknown"] += 1
        else:
            self.ledger.close(called, Transaction(bound, changes, is_done=True))
            self.steps_left -= bool(written)

    # Who leads

    async def _lead(self, keeper: StateClient, holder: str) -> None:
        process = self.process
        assert process is not None
        while True:
            await self._rest()
            leadership: Leadership | None = None
            try:
                async with Election(keeper, "leader", holder, TTL_S).leading() as leadership:
                    self.leaders.add(process, leadership)
                    await self._reign(keeper, leadership)
            except Refusal as refusal:
                self._expect(refusal, "FENCED")
            except QuorateError:
                pass
            if leadership is not None and self.rng.random() < 0.5:
                await self._try(self._change_led(keeper, leadership.held))  # in vain, or before all

    async def _reign(self, keeper: StateClient, leadership: Leadership) -> None:
        writer = await Journal(keeper, JOURNAL).claim(self.name)
        while not leadership.lost.is_set() and self.rng.random() < 0.93:
            await self._change_led(keeper, leadership.held)
            held = (leadership.held,) if self.rng.random() < 0.5 else ()
            await self._append(writer, held)
            await self._rest()

    async def _change_led(self, keeper: StateClient, held: HeldLease) -> None:
        value = self._make_value(held.token)
        revision = await keeper.transact((Change(LED, value),), (), (held,))
        self.ledger.fenced.append(Fenced(held.token, value, revision))
        self.ledger.seen["changes under a lease"] += 1

    # The journal

    async def _write_unled(self, keeper: StateClient) -> None:
        """Claim the journal now and then though somebody else leads."""
        while True:
            await asyncio.sleep(self.rng.expovariate(1 / (20 * PAUSE_S)))
            await self._try(self._write_some(keeper))

    async def _write_some(self, keeper: StateClient) -> None:
        writer = await Journal(keeper, JOURNAL).claim(self.name)
        for _ in range(self.rng.randrange(4)):
            await self._rest()
            await self._append(writer, ())

    async def _append(self, writer: Writer, held: tuple[HeldLease, ...]) -> None:
        count = self.rng.choice((1, 1, 3))
        records = tuple(self._make_value(writer.epoch) for _ in range(count))
        position = writer.next if self.rng.random() < 0.5 else 0
        called = self.ledger.tick()
        last = await writer.append(records, held, position)
        told = Appended(writer.epoch, records, last, called, self.ledger.tick())
        self.ledger.appended.append(told)
        self.ledger.seen["appends"] += 1
        if self.rng.random() < TRUNCATE:
            await writer.truncate(max(1, last - 20))

    async def _read_journal(self, keeper: StateClient) -> None:
        journal, position = Journal(keeper, JOURNAL), 0
        while True:
            await self._rest()
            try:
                async for record in journal.read(position):
                    self.ledger.read(record.position, record.content)
                    position = record.position + 1
            except Refusal as refusal:
                self._expect(refusal, "COMPACTED")
                position = 0
            except QuorateError:
                continue

    # What may be refused

    async def _try(self, act: Awaitable[T]) -> None:
        try:
            await act
        except Refusal as refusal:
            self._expect(refusal, "FENCED", "WRONG_POSITION")
        except QuorateError:
            return

    def _expect(self, refusal: Refusal, *reasons: str) -> None:
        self.ledger.seen[refusal.reason] += 1
        if refusal.reason not in reasons:
            raise refusal


class Onlooker(KeeperHost):
    """Changes nothing, and asks all the time whether what it found is still there.

    A leader that is cut off can commit nothing, and says nothing that rests on what it cannot
    commit: only who asks for no change may be told of the past.
    """

    def go_on(self) -> None:
        return

    async def run(self) -> None:
        self._known: tuple[Found, dict[str, int]] = ((), {})
        async with self.keeper() as keeper, asyncio.TaskGroup() as group:
            group.create_task(self._look_up(keeper))
            group.create_task(self._confirm(keeper))

    async def _look_up(self, keeper: StateClient) -> None:
        while True:
            await self._rest()
            found, versions = await self._fetch(keeper.fetch, [self.rng.choice(KEYS)])
            if found is not None:
                self._known = found, versions

    async def _confirm(self, keeper: StateClient) -> None:
        while True:
            await asyncio.sleep(self.rng.expovariate(1 / CONFIRM_S))
            await self._transact(keeper, *self._known, ())
