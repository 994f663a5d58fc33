"""Play one seed: random actions of users and of the operator, and then the final checks."""

import asyncio
import random
import traceback
from functools import partial
from unittest import mock

import structlog

from protocol.messages.framework import Revocable
from protocol.model.drain_rules import SERVICES
from quorate.testing import simulate
from schedulers.aurora import api as aurora_api
from schedulers.aurora.scheduler import AuroraScheduler
from schedulers.aurora.specs import framework_roles
from schedulers.batch import api as batch_api
from schedulers.batch.scheduler import BatchScheduler
from schedulers.cron import api as cron_api
from schedulers.cron.scheduler import CronScheduler
from schedulers.elastic import api as elastic_api
from schedulers.elastic.scheduler import ElasticScheduler
from schedulers.sdk import room
from schedulers.sdk.yielding import YIELDS
from schedulers.services.api import routes as services_api
from schedulers.services.scheduler import ServicesScheduler
from tests.simulation.schedulers.agents import Agents
from tests.simulation.schedulers.models.aurora import AuroraJobs
from tests.simulation.schedulers.models.batch import BatchJobs
from tests.simulation.schedulers.models.cron import CronJobs
from tests.simulation.schedulers.models.elastic import ElasticClusters, idle_adapter
from tests.simulation.schedulers.models.services import Services
from tests.simulation.schedulers.models.stateful import StatefulSets
from tests.simulation.schedulers.operators import Operator
from tests.simulation.schedulers.replicas import Replicas
from tests.simulation.schedulers.trace import Rule, Trace, Violation

STORE_BYTES = 256 << 10  # A few requests fill it.
ROUND = 3  # seeds
ATTEMPTS_MAX = 4  # of an action that is refused, or that lacks a subject
PAUSES_S = (0, 0, 0, 0.05, 0.3, 1, 2)  # after an action
AUDIT_INTERVAL_S = 6.0
SETTLE_S = 300  # It exceeds the longest back-off that a seed can reach.


class World:
    """The five schedulers, their users and their operator."""

    def __init__(self, cluster, trace):
        self.cluster, self.trace = cluster, trace
        self.rng = random.Random(f"actions {trace.seed}")
        self.agents = Agents(cluster, trace)
        replicas, adapter = partial(Replicas, cluster, trace), idle_adapter(cluster)
        services = replicas("services", ServicesScheduler, services_api.ROUTES, labels=(SERVICES,))
        cron = replicas("cron", CronScheduler, cron_api.ROUTES)
        batch = replicas("batch", BatchScheduler, batch_api.ROUTES)
        aurora = replicas(
            "aurora", AuroraScheduler, aurora_api.ROUTES, framework_roles, revocable=Revocable.TAKEN
        )
        make_elastic = partial(ElasticScheduler, find=lambda kind: adapter)
        elastic = replicas("elastic", make_elastic, elastic_api.ROUTES, labels=(YIELDS,))
        schedulers = [services, cron, batch, aurora, elastic]
        self.operator = Operator(cluster, trace, self.rng, self.agents, schedulers)
        self.services = Services(self, services)
        self.models = [
            self.services,
            StatefulSets(self, services),
            CronJobs(self, cron),
            BatchJobs(self, batch),
            AuroraJobs(self, aurora),
            ElasticClusters(self, elastic),
        ]
        # Each action by name, with its model.
        self.actions = {name: (each, None) for name, each in self.operator.actions.items()}
        for model in self.models:
            for name, action in model.actions.items():
                self.actions[f"{model.kind}: {name}"] = action, model
        self._follow_ups = {
            f"{each.kind}: free the store": (each.free, each) for each in self.models
        }

    async def play(self):
        await self.cluster.until(lambda: all(each.is_registered for each in self.cluster.agents))
        for model in self.models:
            await model.create_in(self.rng.choice(self.operator.roles))
        await self._sleep(self.rng.choice((0, 5, 6)))
        await self._act()
        await self._finish()

    def _plan(self):
        """Return this seed's share of all actions, and more for one kind of workload.

        The seeds from each multiple of `ROUND` on take different shares, so that they include
        every action.
        """
        names, (number, share) = list(self.actions), divmod(self.trace.seed, ROUND)
        random.Random(number).shuffle(names)
        names = names[share::ROUND]
        favourite = self.rng.choice([*self.models, self.services])  # Services have most actions.
        actions = [f"{favourite.kind}: {each}" for each in favourite.actions]
        names += self.rng.choices([each for each in actions if "fill" not in each], k=10)
        names += self.rng.choices(["drain", "reboot", "book"], k=3)
        self.rng.shuffle(names)
        return names

    async def _act(self):
        plan, audited_at = [(name, 1) for name in self._plan()], self.cluster.now()
        self.trace.counts.update(f"{name} (planned)" for name, _ in plan)
        while plan:
            name, attempt = plan.pop(0)
            action, model = self.actions.get(name) or self._follow_ups[name]
            if not await action():
                if model is not None and model.choose() is None:
                    await model.create()
                if attempt < ATTEMPTS_MAX:
                    plan.insert(self.rng.randint(0, len(plan)), (name, attempt + 1))
                continue
            self.trace.counts[name] += 1
            if name.endswith("fill the store") and self.rng.random() < 0.6:
                plan.insert(self.rng.randint(0, len(plan)), (f"{model.kind}: free the store", 1))
            if model is not None and self.rng.random() < 0.03:
                await self.operator.fail_over(model.api)  # The acknowledged change must be durable.
            await self._sleep(self.rng.choice(PAUSES_S))
            if self.cluster.now() > audited_at + AUDIT_INTERVAL_S:
                await self._audit()
                audited_at = self.cluster.now()

    async def _finish(self):
        """End the faults, and require all acknowledged work to finish."""
        await self.operator.wait_until_idle()
        self.trace.note("the faults have ended")
        await self._audit()
        await self._wait_for(self._list_unfinished, Rule.WORK)
        if self.rng.random() < 0.25:  # Later actions would repair the service before the check.
            await self.services.hang_and_lose_instances()
        await self._wait_for(self.services.list_degraded, Rule.MINIMUM)
        for model in self.models:
            await model.free()
        await self._wait_for(self._repair, Rule.ROOM)
        await self.operator.restart_schedulers()
        await self._wait_for(self._list_unfinished, Rule.WORK)
        await self._audit()
        await self._sleep(0)

    async def _list_unfinished(self):
        return [problem for model in self.models for problem in await model.list_unfinished()]

    async def _repair(self):
        return [
            f"{workload} cannot be repaired"
            for model in self.models
            for workload in model.live
            if not await model.repair(workload)
        ]

    async def _wait_for(self, list_problems, rule):
        deadline, pause_s = self.cluster.now() + SETTLE_S, 2.0
        while problems := await list_problems():
            self.trace.require(self.cluster.now() < deadline, rule, "; ".join(problems))
            await self._sleep(pause_s)
            pause_s *= 1.2

    async def _audit(self):
        for model in self.models:
            await model.audit()

    async def _sleep(self, duration_s):
        await asyncio.sleep(duration_s)
        await self.cluster.until(lambda: True)  # It raises the error of a process that has exited.
        self.agents.check_volumes()
        self.trace.raise_violation()


def run_seed(seed: int) -> Trace:
    """Return the seed's trace, which holds the violation if there was one."""
    trace = Trace(seed)

    def report_errors(_, level, line):
        if level in ("error", "exception", "critical"):
            details = traceback.format_exc() if line.pop("exc_info", None) else ""
            trace.report(Rule.EXIT, f"an error was logged: {line}\n{details}")
        raise structlog.DropEvent

    async def scenario(cluster):
        started_at = cluster.now()
        trace.elapsed_s = lambda: cluster.now() - started_at
        structlog.configure(processors=[report_errors])  # `simulate` restores the configuration.
        await World(cluster, trace).play()
        trace.counts["virtual seconds"] = round(trace.elapsed_s())

    # Three masters take twice the CPU time. A single master fails over by restarting.
    masters = 3 if seed % 8 == 4 else 1
    try:
        with mock.patch.object(room, "CAPACITY_BYTES", STORE_BYTES):
            simulate(scenario, masters=masters, agents=0, seed=seed)
    except Violation:
        pass
    except Exception:
        trace.report(Rule.EXIT, f"a process raised an exception:\n{traceback.format_exc()}")
    return trace
