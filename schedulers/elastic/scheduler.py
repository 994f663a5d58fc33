"""The control plane: it keeps the clusters, and applies the scaling policy once per second."""

import asyncio
from collections.abc import Callable, Sequence
from typing import Any

import httpx

from protocol.model.quantities import amounts_of
from schedulers.elastic.adapters.adapter import Adapter
from schedulers.elastic.adapters.registry import find_adapter, make_adapter
from schedulers.elastic.cluster import Cluster
from schedulers.elastic.definition import Definition
from schedulers.elastic.policy.room import Claim, Room, make_room
from schedulers.elastic.policy.scaling import plan_scaling
from schedulers.elastic.policy.state import ClusterState
from schedulers.elastic.poller import Poller
from schedulers.elastic.records import ClusterRecord
from schedulers.elastic.sizes import MIB, Size
from schedulers.sdk import DeclarativeScheduler, Instance, Term

ROUND_S = 1.0
ROUND_S_PER_AGENT = 0.002  # listing many agents is expensive, so rounds are then less frequent
HOLD_S = 5.0  # how long an agent stays free of growth after a service last needed room on it
CALL_TIMEOUT_S = 20.0


class ElasticScheduler(DeclarativeScheduler):
    """`clusters` and `pollers` have an entry for each stored cluster."""

    def __init__(
        self,
        term: Term,
        find: Callable[[str], type[Adapter[Any]]] = find_adapter,
        transport: httpx.AsyncBaseTransport | None = None,
    ) -> None:
        super().__init__(term)
        self._find = find
        self._http = httpx.AsyncClient(timeout=CALL_TIMEOUT_S, trust_env=False, transport=transport)
        self._records = self.store.table(
            "clusters", ClusterRecord, role_of=lambda _, record: record.role
        )
        self._held_until: dict[str, float] = {}  # by agent
        self.clusters: dict[str, Cluster] = {}
        self.pollers: dict[str, Poller] = {}
        for record in self._records.values():
            self._load(self.adapter_for(record.definition))

    def adapter_for(self, definition: Definition) -> Adapter[Any]:
        """Return a new adapter. Raises: HttpError if the kind or the settings are not valid."""
        return make_adapter(self._find(definition.kind), definition, self._http)

    def put(self, record: ClusterRecord, adapter: Adapter[Any]) -> None:
        """Store a new cluster, or a new definition of one."""
        self._records[adapter.cluster] = record
        if adapter.cluster in self.clusters:
            self.clusters[adapter.cluster].adapter = adapter
        else:
            self._load(adapter)
        self.clusters[adapter.cluster].reconcile()

    def roles_in_use(self) -> set[str]:
        return {*super().roles_in_use(), *(each.record.role for each in self.clusters.values())}

    def instance_changed(self, before: Instance | None, after: Instance | None) -> None:
        if before is None or after is None or after.last in (None, before.last):
            return
        cluster = (after.group or after.name).partition("/")[0]
        if cluster in self.clusters:
            self.clusters[cluster].launch_ended(after)

    async def run(self) -> None:
        # Each round checks the room before it adds nodes. Its other changes must never fail.
        with self.store.using_reserve():
            await self._run_rounds()

    async def _run_rounds(self) -> None:
        polling: dict[Poller, asyncio.Task[None]] = {}
        async with self._http, asyncio.TaskGroup() as group:
            while True:
                if self.is_subscribed and self.instances.reconciliation.is_done:
                    await self._round()
                    for poller in self.pollers.values():
                        if poller not in polling:
                            polling[poller] = group.create_task(poller.run())
                    for poller in [each for each in polling if each not in self.pollers.values()]:
                        polling.pop(poller).cancel()
                await asyncio.sleep(max(ROUND_S, ROUND_S_PER_AGENT * len(self.agents.hosts or ())))

    def _load(self, adapter: Adapter[Any]) -> None:
        cluster = self.clusters[adapter.cluster] = Cluster(self, self._records, adapter)
        self.pollers[cluster.name] = Poller(cluster)

    async def _round(self) -> None:
        active = [each for each in self.clusters.values() if not each.record.is_removed]
        # The order of these three readings matters. A node that shrinks or a task that is launched
        # between them makes the free resources look larger, so nothing is given up twice.
        states = [each.state() for each in active]
        claims = await self._claims(states)
        if claims or any(_may_grow(each) for each in states):
            await self.agents.refresh()
            claims = claims and await self._claims(states)
        room, now = make_room(claims, states, self.agents.hosts or ()), self.now()
        self._held_until |= dict.fromkeys(room.held, now + HOLD_S)
        self._held_until = {agent: at for agent, at in self._held_until.items() if at > now}
        for cluster in active:
            self._apply(cluster, room)
        for cluster in list(self.clusters.values()):
            cluster.reconcile()
            is_empty = not (cluster.nodes or cluster.head or cluster.services())
            if cluster.record.is_removed and is_empty:
                del self._records[cluster.name], self.clusters[cluster.name]
                del self.pollers[cluster.name]

    def _apply(self, cluster: Cluster, room: Room) -> None:
        cluster.held = set(self._held_until)
        if cluster.record.is_removed:
            return
        for name in filter(cluster.nodes.__contains__, room.removed):
            cluster.nodes.add_successor(name)
            cluster.nodes.drain(name, cluster.record.definition.scaling.yield_s)
        cluster.urgent = room.targets.keys() & set(cluster.nodes)
        cluster.targets = {name: room.targets[name] for name in cluster.urgent}
        if not cluster.observed.is_current:
            return
        plan = plan_scaling(cluster.state(), self.agents.hosts, cluster.held)
        cluster.targets = plan.targets | cluster.targets
        for name in plan.removed:
            cluster.drain(name)
        added = plan.added[: cluster.room_for_members()] if plan.added else []
        cluster.lacks_room = len(added) < len(plan.added)
        for profile, size in added:
            cluster.nodes.add(profile, size)

    async def _claims(self, states: Sequence[ClusterState]) -> list[Claim]:
        """Return the waiting tasks of other frameworks to which a cluster with nodes yields."""
        donors = [each for each in states if each.nodes and each.definition.scaling.yield_to]
        claims = []
        for view in await self.agents.list_frameworks() if donors else ():
            for want in view.wants if view.framework_id != self.framework_id else ():
                others = amounts_of(want.amounts)
                size = Size(others.pop("cpus", 0) / 1000, -(-others.pop("mem", 0) // MIB))
                claim = Claim(view.name, want.role, size, want.count, want.constraints, others)
                if any(claim.concerns(each) for each in donors):
                    claims.append(claim)
        return claims


def _may_grow(cluster: ClusterState) -> bool:
    return bool(cluster.pending) or any(not n.capacity.contains(n.size) for n in cluster.nodes)
