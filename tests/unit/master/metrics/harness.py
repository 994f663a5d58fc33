"""A leader with a master's metrics, on a clock that the test advances."""

import asyncio
from dataclasses import replace

from prometheus_client import CollectorRegistry
from prometheus_client.parser import text_string_to_metric_families

from master.config import MasterConfig
from master.core.agents.registration import RegisterAgent
from master.core.allocation.demand import RequestResources
from master.core.frameworks.lifecycle import SubscribeFramework
from master.core.machine import Machine
from master.core.offers.offers import AcceptOffers
from master.core.settings import SECOND_NS
from master.core.tasks.resizes import ResizeTask
from master.core.tasks.status_updates import UpdateStatuses
from master.metrics.monitor import MasterMonitor
from observability.metrics.page import Page
from protocol.messages.agent import AgentUsage, WorkloadUsage
from protocol.messages.framework import Accept, LaunchTask, Request, Want
from protocol.messages.values import Attribute, TaskDescription, TaskState, TaskStatus, TaskTotals
from protocol.model.quantities import listed_quantities
from protocol.resources import parse_resources
from protocol.support.decision import Decision
from tests.unit.master.leader import Leader, registration, subscription

GIB = 1 << 30
SIZE = "cpus:1;mem:1GiB"


class Samples(dict):
    """The samples of a page. Call it with a name and labels to get a value, or None."""

    def __call__(self, name, /, **labels):
        return self.get((f"quorate_{name}", frozenset(labels.items())))


def parse_page(text):
    samples = [each for family in text_string_to_metric_families(text) for each in family.samples]
    found = Samples({(e.name, frozenset(e.labels.items())): e.value for e in samples})
    assert len(found) == len(samples), "a series appears twice"
    return found


class _ObservedMachine:
    def __init__(self, cluster):
        self._machine, self._cluster = Machine(), cluster

    def __getattr__(self, name):
        return getattr(self._machine, name)

    def decide(self, state, command, now_ns):
        outcome = self._machine.decide(state, command, now_ns)
        if isinstance(outcome, Decision):
            self._cluster.monitor.decided(state, outcome)
        return outcome


class MonitoredCluster:
    """Drives the core as the apply loop does, and scrapes the page."""

    def __init__(self, directory):
        self._runner = asyncio.Runner()
        self._directory = directory
        self._calls = 0
        self._start_monitor()
        self.leader = Leader(_ObservedMachine(self))
        self.state = self.leader.state
        self.lead(1)

    def close(self):
        self._runner.close()

    def run(self, coroutine):
        return self._runner.run(coroutine)

    def _start_monitor(self):
        def now_ns():
            return self.leader.now_ns

        registry, config = CollectorRegistry(), MasterConfig(data_dir=str(self._directory))
        self.monitor = MasterMonitor(config, registry, lambda: self.state, now_ns, now_ns)
        self._page = Page(registry)

    def lead(self, term):
        """Report a change of leadership to the metrics. Term 0 steps down."""

        async def change():
            self.monitor.serving(term)

        self.run(change())

    def restart_master(self):
        """Replace the metrics without a chance to save them, as a crash does."""
        self._start_monitor()
        self.lead(2)

    def scrape(self):
        """Return the page as a new scraper sees it."""
        found = parse_page(self.run(self._page.scrape(object())).decode())
        assert found("loop_faults_total", stage="metrics") is None
        return found

    def submit(self, command):
        outcome = self.leader.submit(command)
        assert isinstance(outcome, Decision), outcome
        return outcome

    def wait(self, seconds):
        self.leader.advance(round(seconds * SECOND_NS))

    def add_agent(self, name="a1", resources="cpus:4;mem:8GiB", isolation=(), **attributes):
        pairs = tuple(Attribute(*each) for each in attributes.items())
        register = replace(registration(name, resources), attributes=pairs, isolation=isolation)
        self.submit(RegisterAgent(replace(register, can_resize=True), "agent", 1))

    def subscribe(self, name="shop", role="web"):
        call = subscription(role, name=name)
        return self.submit(SubscribeFramework(call, "team", 1)).reply.framework_id

    def request(self, count, size=SIZE, framework="fw-1", constraints=()):
        want = Want(listed_quantities(parse_resources(size).quantities), count, constraints)
        role = self.state.frameworks[framework].roles[0]
        self.submit(RequestResources(framework, Request(1, role, (want,))))

    def launch(self, *task_ids, name="api", size=SIZE, agent="a1", framework="fw-1", **fields):
        """Launch tasks on the agent's next offer."""
        for _ in range(200):
            offers = tuple(
                each.id
                for each in self.state.soft.offers.values()
                if (each.agent_id, each.framework_id) == (agent, framework)
            )
            if offers:
                break
            self.wait(0.01)
        tasks = (
            TaskDescription(each, name, ("run",), parse_resources(size), **fields)
            for each in task_ids
        )
        self._calls += 1
        self.submit(
            AcceptOffers(framework, Accept(self._calls, offers, tuple(map(LaunchTask, tasks)), 1))
        )

    def task(self, task_id):
        return next(each for each in self.state.tasks.values() if each.task_id == task_id)

    def update(self, task_id, state=TaskState.RUNNING, **totals):
        task = self.task(task_id)
        status = TaskStatus(
            framework_id=task.framework_id,
            task_id=task_id,
            launch=task.launch,
            sequence=task.agent_sequence + 1,
            state=state,
            usage=TaskTotals(**totals),
        )
        self.submit(UpdateStatuses(task.agent_id, (status,)))

    def resize(self, task_id, size):
        """Order a resize, and let the agent complete it."""
        task = self.task(task_id)
        self.submit(ResizeTask(task.framework_id, task_id, parse_resources(size)))
        done = replace(task.status, sequence=task.agent_sequence + 1, resize=task.resize.number)
        self.submit(UpdateStatuses(task.agent_id, (done,)))

    def report(self, agent="a1", name="api", framework="fw-1", **usage):
        row = WorkloadUsage(framework, "web", name, **usage)
        self.monitor.usage_reported(agent, AgentUsage(number=1, workloads=(row,)))
