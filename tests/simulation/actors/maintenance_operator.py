"""An operator that takes agents out of service, plans windows for them, and replaces machines."""

from __future__ import annotations

from collections import Counter

from master.core.state import State
from protocol.messages.operator import (
    ActivateAgent,
    Agents,
    AgentView,
    DeactivateAgent,
    DeclareGone,
    DrainAgent,
    EndWindow,
    LiftGuard,
    ListAgents,
    ListWindows,
    OperatorMessage,
    ScheduleWindow,
    Windows,
)
from protocol.transport.operator_client import OperatorClient
from tests.simulation.actors.quota_operator import OperatorHost
from tests.simulation.cluster.checkers import BrokenPromiseError
from tests.simulation.cluster.cluster import EPOCH_NS, Cluster, Host

SECOND_NS = 1_000_000_000


class WardenHost(OperatorHost):
    """One operator's machine. Nobody else says which agents serve."""

    def __init__(self, cluster: Cluster, name: str, seen: Counter[str]) -> None:
        super().__init__(cluster, name, seen)
        self._given_up: dict[str, Host] = {}  # agents that may be gone for good by now
        self._windows = 0

    @property
    def left(self) -> object:
        return "agents to be taken back"

    async def act(self, client: OperatorClient) -> None:
        """Change one thing; in the end, have all agents serve and no window."""
        listed = await self._ask(client, ListAgents())
        if not isinstance(listed, Agents):
            return
        self._replace({each.agent_id for each in listed.agents if each.duty != "gone"})
        if self._is_ending:
            self._is_done = await self._take_back(client, listed.agents)
        elif listed.agents:
            await self._ask(client, self._choose(self._rng.choice(listed.agents)))

    def _choose(self, agent: AgentView) -> OperatorMessage:
        """Return what to do about an agent; most often it is to serve again."""
        name, dice = agent.agent_id, self._rng.random()
        is_forced = self._rng.random() < 0.5
        if agent.state != "connected" and dice < 0.2:
            return LiftGuard(for_ns=self._rng.choice((0, 3 * SECOND_NS)))
        if agent.state != "connected" and dice < 0.7:
            self._give_up(agent)
            return DeclareGone(agent_id=name, force=True)
        if agent.duty != "active" and dice < 0.6:
            return ActivateAgent(agent_id=name)
        if dice < 0.3:
            return DeactivateAgent(agent_id=name, force=is_forced)
        if dice < 0.7:
            return self._drain(agent, is_forced=is_forced)
        return self._schedule(agent, is_forced=is_forced)

    def _drain(self, agent: AgentView, *, is_forced: bool) -> DrainAgent:
        marks_gone = self._rng.random() < 0.3
        if marks_gone:
            self._give_up(agent)
        return DrainAgent(
            agent_id=agent.agent_id,
            grace_ns=self._rng.choice((0, SECOND_NS // 2)),
            deadline_ns=self._rng.choice((0, 2 * SECOND_NS, 5 * SECOND_NS)),
            marks_gone=marks_gone,
            force=is_forced,
        )

    def _schedule(self, agent: AgentView, *, is_forced: bool) -> ScheduleWindow:
        self._windows += 1
        now_ns = EPOCH_NS + int(self.cluster.loop.time() * SECOND_NS)
        start_ns = now_ns + self._rng.choice((0, 1, 4)) * SECOND_NS
        lasts_ns = self._rng.choice((0, 2, 5)) * SECOND_NS
        return ScheduleWindow(
            name=f"w{self._windows}",
            agents=(agent.agent_id,),
            start_ns=start_ns,
            end_ns=start_ns + lasts_ns if lasts_ns else 0,
            force=is_forced,
        )

    def _give_up(self, agent: AgentView) -> None:
        hosts = {each.name: each for each in self.cluster.agents}
        self._given_up[agent.agent_id] = hosts[agent.hostname]

    def _replace(self, serving: set[str]) -> None:
        """Put new machines where agents are gone for good."""
        for agent_id in [each for each in self._given_up if each not in serving]:
            self.cluster.replace(self._given_up.pop(agent_id))
            self._seen["machines replaced"] += 1

    async def _take_back(self, client: OperatorClient, agents: tuple[AgentView, ...]) -> bool:
        """End all windows and duties; return whether there was none."""
        listed = await self._ask(client, ListWindows())
        if not isinstance(listed, Windows):
            return False
        for window in listed.windows:
            await self._ask(client, EndWindow(name=window.name))
        idle = [each for each in agents if each.duty not in ("active", "gone")]
        for agent in idle:
            await self._ask(client, ActivateAgent(agent_id=agent.agent_id))
        serving = {each.hostname for each in agents if each.duty == "active"}
        return not listed.windows and not idle and len(serving) == len(self.cluster.agents)

    def judge(self, state: State) -> None:
        """Check that all agents serve, as was acknowledged."""
        idle = [each.id for each in state.agents.values() if not (each.is_active or each.gone)]
        if idle or state.windows:
            raise BrokenPromiseError(f"{idle} do not serve again, windows: {list(state.windows)}")
