"""An operator that reserves, makes volumes, and gives tasks other sizes."""

from __future__ import annotations

from collections import Counter

from master.core.state import State
from protocol.messages.operator import (
    Agents,
    ChangeVolume,
    ListAgents,
    ListReservations,
    ListTasks,
    ListVolumes,
    OperatorMessage,
    Reservations,
    ReservationView,
    ReserveByOperator,
    ResizeTaskByOperator,
    Tasks,
    UnreserveByOperator,
    Volumes,
    VolumeView,
)
from protocol.resources import parse_resources
from protocol.transport.operator_client import OperatorClient
from tests.simulation.actors.quota_operator import ROLES, OperatorHost
from tests.simulation.actors.workload import SIZES
from tests.simulation.cluster.checkers import BrokenPromiseError
from tests.simulation.cluster.cluster import Cluster

PREFIX = "steward-"  # of all that it makes
SLICE = parse_resources("cpus:0.5;mem:256MiB;disk:1GiB")
PART = parse_resources("cpus:0.25")
SIZE_BYTES = 100 << 20
TTL_NS = 5_000_000_000


class StewardHost(OperatorHost):
    """One operator's machine. Schedulers may use what it reserves and makes."""

    def __init__(self, cluster: Cluster, name: str, seen: Counter[str]) -> None:
        super().__init__(cluster, name, seen)
        self._made = 0

    @property
    def left(self) -> object:
        return "volumes to be destroyed, and reservations to be let go"

    async def act(self, client: OperatorClient) -> None:
        """Change one thing; in the end, keep nothing."""
        if self._is_ending:
            self._is_done = await self._let_go(client)
            return
        choices = (self._reserve, self._change_reservation, self._change_volume, self._resize)
        request = await self._rng.choice(choices)(client)
        if request is not None:
            await self._ask(client, request)

    def _name(self) -> str:
        self._made += 1
        return f"{PREFIX}{self._made}"

    async def _reserve(self, client: OperatorClient) -> OperatorMessage | None:
        listed = await self._ask(client, ListAgents())
        if not isinstance(listed, Agents) or not listed.agents:
            return None
        return ReserveByOperator(
            agent_id=self._rng.choice(listed.agents).agent_id,
            reservation=self._name(),
            role=self._rng.choice(ROLES),
            resources=SLICE,
            ttl_ns=self._rng.choice((0, TTL_NS)),
        )

    async def _change_reservation(self, client: OperatorClient) -> OperatorMessage | None:
        """Let go of one or a part of it, refine it, or make a volume in it."""
        known = await self._reservations(client)
        if not known:
            return None
        each, dice = self._rng.choice(known), self._rng.random()
        name, agent_id = each.reservation.id, each.agent_id
        if dice < 0.5:
            size_bytes, is_shared = SIZE_BYTES, self._rng.random() < 0.3
            return ChangeVolume(0, agent_id, self._name(), "create", name, size_bytes, is_shared)
        if dice < 0.7:
            role = f"{each.reservation.role}/x"
            return ReserveByOperator(0, agent_id, self._name(), role, PART, source=name)
        if dice < 0.85:
            return UnreserveByOperator(0, agent_id, name, PART)
        return UnreserveByOperator(0, agent_id, name, when_free=True)

    async def _change_volume(self, client: OperatorClient) -> OperatorMessage | None:
        known = await self._volumes(client)
        if not known:
            return None
        each = self._rng.choice(known)
        if self._rng.random() < 0.4:
            return ChangeVolume(0, each.agent_id, each.volume.id, "destroy")
        size_bytes = self._rng.choice((SIZE_BYTES // 2, 2 * SIZE_BYTES))
        return ChangeVolume(0, each.agent_id, each.volume.id, "resize", size_bytes=size_bytes)

    async def _resize(self, client: OperatorClient) -> OperatorMessage | None:
        listed = await self._ask(client, ListTasks())
        if not isinstance(listed, Tasks) or not listed.tasks:
            return None
        status = self._rng.choice(listed.tasks).status
        size = self._rng.choice(SIZES)
        return ResizeTaskByOperator(0, status.framework_id, status.task_id, size)

    async def _let_go(self, client: OperatorClient) -> bool:
        """Destroy its volumes and end its reservations; return whether there was none."""
        volumes, known = await self._volumes(client), await self._reservations(client)
        if volumes is None or known is None:
            return False
        for each in volumes:
            await self._ask(client, ChangeVolume(0, each.agent_id, each.volume.id, "destroy"))
        for held in known:
            name = held.reservation.id
            await self._ask(client, UnreserveByOperator(0, held.agent_id, name, when_free=True))
        return not volumes and not known

    async def _reservations(self, client: OperatorClient) -> list[ReservationView] | None:
        listed = await self._ask(client, ListReservations())
        if not isinstance(listed, Reservations):
            return None
        return [each for each in listed.reservations if each.reservation.id.startswith(PREFIX)]

    async def _volumes(self, client: OperatorClient) -> list[VolumeView] | None:
        """Return the volumes in what it reserved, whoever made them."""
        listed, known = await self._ask(client, ListVolumes()), await self._reservations(client)
        if not isinstance(listed, Volumes) or known is None:
            return None
        names = {each.reservation.id for each in known}
        return [each for each in listed.volumes if each.volume.reservation in names]

    def judge(self, state: State) -> None:
        """Check that nothing came back that was let go."""
        for agent in state.agents.values():
            if kept := [each for each in agent.reservations if each.startswith(PREFIX)]:
                raise BrokenPromiseError(f"{agent.id} still has {kept}, which were let go")
