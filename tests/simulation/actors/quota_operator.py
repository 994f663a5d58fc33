"""An operator of the simulated cluster: sets weights and quotas, kills tasks, and checks it all."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Hashable
from dataclasses import dataclass, field

from master.allocator.quota_tracker import Quota
from master.core.state import State, weight_of
from protocol.credentials import Credentials
from protocol.errors import QuorateError
from protocol.messages.link import LinkRole
from protocol.messages.operator import (
    Done,
    Failed,
    KillTaskByOperator,
    ListTasks,
    OperatorMessage,
    SetQuota,
    SetWeight,
    Tasks,
)
from protocol.messages.values import Quantity
from protocol.security.handshake import LinkIdentity
from protocol.transport.operator_client import OperatorClient
from tests.simulation.cluster.checkers import BrokenPromiseError
from tests.simulation.cluster.client import ClientHost
from tests.simulation.cluster.cluster import Cluster

ROLES = ("role1", "role2", "role2/below")
PAUSE_S = 0.7
ANSWER_S = 6.0
WEIGHTS = (500, 1000, 3000)
NO_QUOTA = (0, 0)
QUOTAS = (NO_QUOTA, (0, 1000), (500, 3000), (2000, 6000), (3000, 0))  # guarantee, limit: cpus/1000


@dataclass(slots=True)
class Setting:
    """What one thing may be set to, as far as its only author knows."""

    certain: Hashable  # what was acknowledged last
    possible: set[Hashable] = field(default_factory=set)  # asked since, without an answer

    def acknowledge(self, value: Hashable) -> None:
        self.certain, self.possible = value, set()

    def allows(self, value: Hashable) -> bool:
        return value == self.certain or value in self.possible


class OperatorHost(ClientHost):
    """One operator's machine. Nobody else sets anything."""

    def __init__(self, cluster: Cluster, name: str, seen: Counter[str]) -> None:
        super().__init__(cluster, name)
        self._rng, self._seen = cluster.rng, seen
        self._weights = {role: Setting(1000) for role in ROLES}
        self._quotas = {role: Setting(NO_QUOTA) for role in ROLES}
        self._is_ending = self._is_done = False

    @property
    def is_settled(self) -> bool:
        return self._is_done

    @property
    def left(self) -> object:
        return "quotas to be lifted"

    def go_on(self) -> None:
        """Lift all quotas, so that whatever waits for room may run."""
        self._is_ending = True

    async def run(self) -> None:
        identity = LinkIdentity(LinkRole.OPERATOR, self.name, "", Credentials.insecure())
        while True:
            await asyncio.sleep(self._rng.expovariate(1 / PAUSE_S))
            try:
                client = await OperatorClient.connect(
                    self.cluster.addresses, identity, ANSWER_S, self._rng
                )
            except QuorateError:
                continue
            await self._work(client)

    async def _work(self, client: OperatorClient) -> None:
        while True:
            await asyncio.sleep(self._rng.expovariate(1 / PAUSE_S))
            await self.act(client)

    async def act(self, client: OperatorClient) -> None:
        """Change one thing; in the end, lift all quotas."""
        role = self._rng.choice(ROLES)
        if self._is_ending:
            for each in ROLES:
                await self._promise(client, each, NO_QUOTA)
            self._is_done = all(self._quotas[each].certain == NO_QUOTA for each in ROLES)
        elif self._rng.random() < 0.3:
            await self._kill(client)
        elif self._rng.random() < 0.5:
            weight = self._rng.choice(WEIGHTS)
            request = SetWeight(role=role, weight_milli=weight)
            await self._set(client, self._weights[role], weight, request)
        else:
            await self._promise(client, role, self._rng.choice(QUOTAS))

    async def _promise(self, client: OperatorClient, role: str, quota: tuple[int, int]) -> None:
        guarantee, limit = ((Quantity("cpus", each),) if each else () for each in quota)
        is_forced = self._rng.random() < 0.5
        request = SetQuota(role=role, guarantee=guarantee, limit=limit, force=is_forced)
        await self._set(client, self._quotas[role], quota, request)

    async def _set(
        self,
        client: OperatorClient,
        setting: Setting,
        value: Hashable,
        request: OperatorMessage,
        done: str = "",
    ) -> None:
        """Ask for it; a refusal for the reason `done` says that it is so already."""
        setting.possible.add(value)
        answer = await self._ask(client, request)
        if answer and not (isinstance(answer, Failed) and answer.reason != done):
            setting.acknowledge(value)

    async def _ask(
        self, client: OperatorClient, request: OperatorMessage
    ) -> OperatorMessage | None:
        """Return the answer, None when there is none; count what was done by its kind."""
        try:
            answer = await client.ask(request)
        except QuorateError:
            self._seen["operators' calls without an answer"] += 1
            return None
        if isinstance(answer, Failed):
            self._seen["operators' calls refused"] += 1
        elif isinstance(answer, Done):
            self._seen[f"done {type(request).__name__}"] += 1
        return answer

    async def _kill(self, client: OperatorClient) -> None:
        """End one of the tasks that there are."""
        listed = await self._ask(client, ListTasks())
        if isinstance(listed, Tasks) and listed.tasks:
            status = self._rng.choice(listed.tasks).status
            request = KillTaskByOperator(
                framework_id=status.framework_id, task_id=status.task_id, grace_ns=0
            )
            await self._ask(client, request)

    def judge(self, state: State) -> None:
        """Check that what was acknowledged is so."""
        for role in ROLES:
            quota = state.quotas.get(role, Quota())
            amounts = quota.guarantee.get("cpus", 0), quota.limit.get("cpus", 0)
            found = {
                "weight": (self._weights[role], weight_of(state, role)),
                "quota": (self._quotas[role], amounts),
            }
            for name, (setting, value) in found.items():
                if not setting.allows(value):
                    raise BrokenPromiseError(
                        f"the {name} of {role} is {value}, though {setting.certain} was"
                        " acknowledged last"
                    )
