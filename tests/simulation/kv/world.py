"""One key-value seed: masters, clients, injected faults and a final check of the state."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from pathlib import Path

from quorate.testing.loop import Process
from rlog.client.journal import Journal
from tests.simulation.cluster.checkers import BrokenPromiseError
from tests.simulation.cluster.world import Faults, World, run_seed
from tests.simulation.engine.outcome import Outcome, Shape
from tests.simulation.kv.checker import Ledger
from tests.simulation.kv.clients import JOURNAL, LED, KeeperHost, Leaders, Onlooker

KEEPERS = 4
ANSWER_S_MAX = 30.0
DELUDED_S = 3.0  # another leads by then


class KeepingWorld(World):
    """Masters without agents, and clients that keep things in them."""

    def __init__(self, seed: int, directory: Path) -> None:
        self.ledger = Ledger()
        super().__init__(seed, Shape(agents=0, schedulers=KEEPERS), directory)

    def make_clients(self, shape: Shape) -> Sequence[KeeperHost]:
        self._leaders = Leaders(self.cluster, self.ledger)
        self._onlooker = Onlooker(self.cluster, self.ledger, self._leaders, "onlooker")
        keepers = [
            KeeperHost(self.cluster, self.ledger, self._leaders, f"f{n + 1}")
            for n in range(shape.schedulers)
        ]
        return [*keepers, self._onlooker] if self._is_deluding else keepers

    @property
    def _is_deluding(self) -> bool:
        """Whether leaders may lead on though they are cut off; that leaves less of other faults."""
        return self.outcome.seed % 3 == 2

    @property
    def faults(self) -> Faults:
        agents = (World.ambush_agent, World.kill_agent)
        found = {fault: weight for fault, weight in super().faults.items() if fault not in agents}
        deluding: Faults = {KeepingWorld.delude_leader: 6} if self._is_deluding else {}
        return {**found, KeepingWorld.nudge_clock: 3, **deluding}

    def delude_leader(self) -> str:
        """Cut a leader off from all but who changes nothing, and let it lead on.

        It steps down by itself, mostly in time; what it answers must do no harm though it did not.
        """
        leaders = self.cluster.leaders()
        names = [host.name for host in leaders]
        near = [*names, self._onlooker.name]
        self.cluster.cut_off(near, [name for name in self._names if name not in near])
        for host in leaders:
            raft = host.daemon._log.raft
            raft._active_members = lambda raft=raft: list(raft.configuration.members)
            self.later(DELUDED_S, partial(raft.__dict__.pop, "_active_members", None))
        self.later(DELUDED_S, self.cluster.loop.network.heal)
        return ",".join(names)

    def nudge_clock(self) -> str:
        """Set a master's clock by less than a second, as time daemons do at once."""
        host, by_s = self.rng.choice(self.cluster.masters), self.rng.uniform(-0.95, 0.95)
        host.clock_skew_ns += int(by_s * 1e9)
        return f"{host.name} by {by_s:.3f} s"

    async def finish(self) -> None:
        self.checkers.step()
        if len(self.cluster.leaders()) != 1:
            raise BrokenPromiseError(f"{len(self.cluster.leaders())} leaders after healing")
        for client in self.clients:
            client.kill()
        host = KeeperHost(self.cluster, self.ledger, self._leaders, "auditor")
        process = host.process = Process("auditor")
        reading = self.cluster.loop.spawn(process, self._audit(host))
        await self.watch_until(reading.done, ANSWER_S_MAX)
        self.ledger.judge(*reading.result())
        self.outcome.seen += self.ledger.seen

    async def _audit(self, host: KeeperHost) -> tuple[int, int]:
        """Read everything that was kept; return where the journal begins and goes on."""
        async with host.keeper() as keeper:
            page = await Journal(keeper, JOURNAL).page()
            async for record in Journal(keeper, JOURNAL).read():
                self.ledger.read(record.position, record.content)
            latest = (await keeper.fetch(LED))[LED]
            async for revision in keeper.watch(LED, after=0):
                self.ledger.watched.append(revision)
                if revision.number == latest.version:
                    return page.first, page.next
        raise AssertionError("watching has no end")


def run_keeping_seed(seed: int) -> Outcome:
    """Run one seed."""
    return run_seed(seed, KeepingWorld)
