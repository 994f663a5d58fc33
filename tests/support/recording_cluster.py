"""An in-memory cluster whose masters keep a task history, and batch jobs to run on it."""

import asyncio
import contextlib
from dataclasses import replace
from unittest import mock

import msgspec

from master.history.recorder import HistoryRecorder
from master.master import Master
from protocol.credentials import Credentials
from protocol.messages.link import LinkRole
from protocol.messages.operator import Done, SetQuota
from protocol.messages.values import TaskDescription
from protocol.model.quantities import listed_quantities, parse_quantities
from protocol.parsing.constraints import parse_constraints
from protocol.resources import parse_resources
from protocol.security.handshake import LinkIdentity
from protocol.transport.operator_client import OperatorClient
from quorate.planning.reader import read_history, read_placement
from quorate.testing import simulate
from schedulers.driver import Driver, Scheduler
from schedulers.matching import Demand, match_offers, want_all

IDENTITY = LinkIdentity(LinkRole.OPERATOR, "test", "", Credentials.insecure())


def play(scenario, *, masters=1, seed=1, **settings):
    """Run `scenario(cluster)` on a cluster without agents. `settings` are the masters'."""
    recorders = {}

    def build(config, clock_ns, rng):
        config = msgspec.structs.replace(config, **settings)
        if config.name in recorders:  # The killed process would have closed its files.
            recorders[config.name]._close()
        history = recorders[config.name] = HistoryRecorder(config, clock_ns)
        return Master(config, clock_ns, rng, history=history)

    def begin(cluster):
        cluster.recorders = recorders
        return scenario(cluster)

    try:
        with mock.patch("quorate.testing.cluster.Master", build):
            return simulate(begin, masters=masters, agents=0, seed=seed)
    finally:
        for each in recorders.values():
            each._close()


async def add_agents(cluster, *agents):
    """Add agents, each given as its resources and its rack."""
    for resources, rack in agents:
        cluster.add_agent(resources, {"rack": rack})
    await cluster.until(lambda: all(each.is_registered for each in cluster.agents))


async def change(cluster, request):
    answer = await cluster.ask(request)
    assert isinstance(answer, Done), answer


async def set_quota(cluster, role, guarantee="", limit=""):
    amounts = (listed_quantities(parse_quantities(each)) for each in (guarantee, limit))
    await change(cluster, SetQuota(0, role, *amounts, force=True))


@contextlib.asynccontextmanager
async def connected(hosts):
    clients = [await OperatorClient.connect_agent(f"{host}:7000", IDENTITY) for host in hosts]
    try:
        yield clients
    finally:
        for client in clients:
            await client.close()


async def history_of(*hosts, since_ns=0, until_ns=0):
    async with connected(hosts) as clients:
        return await read_history(clients, since_ns, until_ns)


async def placement_of(cluster):
    async with connected([await cluster.leading_master()]) as (client,):
        return await read_placement(client)


class Batch(Scheduler):
    """A framework that requests resources for its queued tasks, as `quorate run` does."""

    def __init__(self, cluster, name, role="default"):
        self.waiting, self.launched = {}, 0
        self._commands, self._name = {}, name
        self._driver = Driver(cluster.framework(name, roles=(role,)), self, rng=cluster.rng)
        cluster.spawn(name, self._driver.run())

    def submit(self, count, resources, seconds=None, *, ports=0, constraint=""):
        """Queue tasks that run for `seconds`, or without end."""
        constraints = parse_constraints(constraint) if constraint else ()
        demand = Demand("", parse_resources(resources), ports, constraints)
        for _ in range(count):
            name = f"{self._name}-{len(self._commands)}"
            self._commands[name] = ("sleep", str(seconds)) if seconds else ("serve",)
            self.waiting[name] = replace(demand, name=name)
        if self._driver.is_subscribed:
            self.subscribed(self._driver, ())
        return self

    def subscribed(self, driver, tasks):
        driver.request(want_all(self.waiting.values()))

    def offered(self, driver, offers):
        placements = match_offers(offers, tuple(self.waiting.values())).placements
        for offer in offers:
            tasks = [
                TaskDescription(name, command=self._commands[name], resources=each.resources)
                for each in placements.get(offer.offer_id, ())
                for name in (self.waiting.pop(each.demand.name).name,)
            ]
            self.launched += len(tasks)
            driver.accept([offer], tasks) if tasks else driver.decline([offer])


async def run_to_end(cluster, *batches):
    """Wait until the batches have launched all their tasks and every task has ended."""
    while True:
        await asyncio.sleep(1)
        if not cluster.tasks and not any(each.waiting for each in batches):
            return await asyncio.sleep(1)
