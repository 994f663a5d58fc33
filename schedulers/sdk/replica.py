"""Run one replica of a highly available scheduler: election, fencing, takeover and step-down."""

import asyncio
import os
import random
import secrets
import socket
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Generic, TypeVar

from protocol.errors import Denied, Unavailable
from protocol.messages.values import Label
from protocol.model import scheduler_labels
from protocol.security import delegation
from protocol.support.jitter import default_rng
from protocol.support.library_logging import log
from rlog.client import Change, Election, Leadership, Refusal
from rlog.client.election import TTL_S
from schedulers.identity import Framework
from schedulers.keeper import StateClient
from schedulers.sdk.agents import AgentDirectory
from schedulers.sdk.context import IDENTITY_TABLE, Term
from schedulers.sdk.roles import ROLES_TABLE
from schedulers.sdk.scheduler import DeclarativeScheduler
from schedulers.sdk.session import Session
from schedulers.sdk.store import Store
from schedulers.sdk.timers import Timers

ADDRESS_LABEL = scheduler_labels.ADDRESS_LABEL
ADDRESS_KEY = "leader-address"
CERTIFICATE_KEY = "leader-certificate"
FAILOVER_TIMEOUT_S = 7 * 86_400.0  # tasks outlive a week without any replica
DISCOVERABLE_S = 86_400  # Prometheus shows a replica as down for this long, and then forgets it
DEPOSED = ("FENCED", "REPLACED")  # another replica has taken over

S = TypeVar("S", bound=DeclarativeScheduler)


@dataclass(frozen=True, slots=True)
class LeaderRecord:
    """The HTTP endpoint that a leader stores for the other replicas."""

    address: str = ""
    certificate: str = ""  # Empty if it serves only plain HTTP.
    key: bytes = field(default=b"", repr=False)  # It signs requests on behalf of users.


class Replica(Generic[S]):
    """One of several processes that run the same framework. One leads, and the others stand by.

    The state lives in the space of the masters' log that has the framework's name. `scheduler` is
    the current scheduler while this replica leads, and None otherwise.
    """

    def __init__(
        self,
        framework: Framework,
        make_scheduler: Callable[[Term], S],
        *,
        address: str = "",
        lease_s: float = TTL_S,
        now: Callable[[], float] = time.time,
        rng: random.Random | None = None,
        takes_up_roles: bool = False,
    ) -> None:
        """`address` is this replica's HTTP address, which is published while it leads.

        A standby takes over about `lease_s` after the leader dies. A framework without a failover
        timeout gets one of a week. With `takes_up_roles`, the scheduler adds the roles of its work
        to those of `framework`; see `Term.roles`.
        """
        self.scheduler: S | None = None
        self.address, self.takes_up_roles = address, takes_up_roles
        self.gateway_key = secrets.token_bytes(32) if address else b""
        self.response_counts: Counter[int] = Counter()  # by HTTP status
        labels = (Label(ADDRESS_LABEL, address),) if address else ()
        self.framework = replace(
            framework,
            labels=framework.labels + labels,
            failover_timeout_s=framework.failover_timeout_s or FAILOVER_TIMEOUT_S,
        )
        self._make_scheduler, self._lease_s, self._now = make_scheduler, lease_s, now
        self._rng = rng or default_rng()
        self._client = StateClient(self.framework, framework.name, rng=self._rng)
        self._holder = f"{socket.gethostname()}-{os.getpid()}"
        self._token = self._removed_token = ""  # of the current and of a removed framework

    @property
    def is_connected(self) -> bool:
        """Whether this replica is connected to a leading master."""
        return self._client.requests.is_connected

    def add_label(self, name: str, value: str) -> None:
        """Add a label to the framework. Call it before `run`."""
        self.framework = replace(
            self.framework, labels=(*self.framework.labels, Label(name, value))
        )

    async def run(self) -> None:
        """Lead whenever elected, until cancelled. Tasks keep running when this ends.

        Raises: Denied if the masters reject the credentials or an operator tears the framework
        down; Refusal if the space belongs to another principal; an exception of the scheduler.
        """
        async with self._client:
            election = Election(self._client, "leader", self._holder, self._lease_s)
            while True:
                try:
                    async with election.leading() as leadership:
                        await self._lead(leadership)
                    reason = "the lease expired"
                except Unavailable as error:
                    reason = str(error)
                except (Denied, Refusal) as error:
                    code = error.reason if isinstance(error, Refusal) else error.code
                    if code == "FRAMEWORK_REMOVED":
                        self._removed_token = self._token
                    if code not in (*DEPOSED, "COMPACTED", "FRAMEWORK_REMOVED", "OVER_QUOTA"):
                        raise
                    reason = str(error)
                log.warning("stepping down", framework=self.framework.name, reason=reason)

    async def publish_metrics(self, url: str) -> None:
        """Internal: list this replica in the masters' discovery, and delete the expired entries.

        Raises: Refusal, TimedOut.
        """
        prefix, now = scheduler_labels.METRICS_KEY_PREFIX, int(self._now())
        listed = (await self._client.read(prefix)).items
        changes = [
            Change(key, is_expunged=True)
            for key, each in listed.items()
            if key != prefix + url and scheduler_labels.has_expired(each.value, now)
        ]
        changes.append(Change(prefix + url, b"%d" % (now + DISCOVERABLE_S)))
        await self._client.with_reserve().transact(changes)

    async def leader_address(self) -> str:
        """Return the HTTP address of the latest leader, or "". Raises: TimedOut."""
        return (await self.leader_record()).address

    async def leader_record(self) -> LeaderRecord:
        """Internal: return the endpoint of the latest leader. Raises: TimedOut."""
        items = await self._client.fetch(ADDRESS_KEY, CERTIFICATE_KEY, delegation.KEY_NAME)
        if (address := items.get(ADDRESS_KEY)) is None:
            return LeaderRecord()
        # A leader of an earlier release stores only its address, and leaves the other keys behind.
        values = {
            name: each.value for name, each in items.items() if each.version == address.version
        }
        certificate = values.get(CERTIFICATE_KEY, b"").decode()
        return LeaderRecord(
            address.value.decode(), certificate, values.get(delegation.KEY_NAME, b"")
        )

    async def _store_record(self, leadership: Leadership) -> None:
        labels = {each.name: each.value for each in self.framework.labels}
        values = {
            ADDRESS_KEY: self.address.encode(),
            CERTIFICATE_KEY: labels.get(scheduler_labels.CERTIFICATE_LABEL, "").encode(),
            delegation.KEY_NAME: self.gateway_key,
        }
        await self._client.with_reserve().transact(
            [Change(*each) for each in values.items()], held=[leadership.held]
        )

    async def _lead(self, leadership: Leadership) -> None:
        store = Store(self._client, self._holder, [leadership.held])
        await store.load()
        if leadership.lost.is_set():
            return
        identity = store.table(IDENTITY_TABLE, str)
        if identity.get("token", self._removed_token) == self._removed_token:
            identity["token"] = f"{self._rng.getrandbits(128):032x}"
            # The masters would refuse a new framework with a role whose rule has been revoked.
            store.table(ROLES_TABLE, tuple[str, ...]).clear()
        identity.setdefault("role", self.framework.roles[0])
        self._token = identity["token"]
        framework = replace(self.framework, token=self._token, epoch=leadership.token)
        timers = Timers(self._now, store.handling_event)
        agents = AgentDirectory(framework, self._rng)
        with store.using_reserve():
            term = Term(framework, store, timers, agents, self._now, self._rng, self.takes_up_roles)
            scheduler = self._make_scheduler(term)
            session = Session(scheduler)
            scheduler.started()

        async def subscribe() -> None:
            await store.flush()  # A token that is lost would orphan the framework's tasks.
            self.scheduler = scheduler
            await self._store_record(leadership)
            log.info("leading", framework=framework.name, epoch=leadership.token)
            await session.driver.run()

        async def run_scheduler() -> None:
            try:
                await scheduler.run()
            except Exception as error:
                store.abort(error)
                raise
            await asyncio.Event().wait()

        parts = (leadership.lost.wait, store.run, timers.run, agents.run, subscribe, run_scheduler)
        tasks = [asyncio.ensure_future(part()) for part in (*parts, term.roles.run)]
        try:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        finally:
            self.scheduler = None  # at once, since closing the connections can take seconds
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
        store.raise_failure()
        for task in tasks:
            if task in done:
                task.result()


async def run_replica(framework: Framework, make_scheduler: Callable[[Term], S]) -> None:
    """Run one replica of a scheduler until cancelled. Start several for high availability.

    Pass a subclass of `DeclarativeScheduler` as `make_scheduler`. Raises: as `Replica.run`.
    """
    await Replica(framework, make_scheduler).run()
