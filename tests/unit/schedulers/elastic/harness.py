"""Drive the control plane in a simulated cluster, with a model of a resizable system."""

from dataclasses import dataclass, field
from functools import partial

import httpx

from protocol.messages.values import TaskDescription
from protocol.resources import parse_resources
from schedulers.elastic.adapters.adapter import (
    Adapter,
    AdapterError,
    NodeReport,
    Observation,
    Pending,
    Program,
    Settings,
)
from schedulers.elastic.adapters.registry import find_adapter
from schedulers.elastic.api import ROUTES
from schedulers.elastic.scheduler import ElasticScheduler
from schedulers.elastic.sizes import Size
from schedulers.sdk import DeclarativeScheduler, InstanceSpec
from schedulers.sdk.http import make_app
from schedulers.sdk.yielding import YIELDS

UNIT, OVERHEAD = Size(1, 512), Size(0.25, 256)
PROFILES = {"one": {"cpus": 1, "mem": 512}, "three": {"cpus": 3, "mem": 1536}}


@dataclass
class System:
    """Runs containers of one size until a test ends them. An evicted container waits again."""

    cluster: object
    waiting: int = 0
    capacities: dict = field(default_factory=dict)
    containers: dict = field(default_factory=dict)
    masters: set = field(default_factory=set)  # The nodes whose first container is a master.
    evictions: int = 0
    is_down: bool = False
    overcommitted: list = field(default_factory=list)

    @property
    def running(self):
        return sum(self.containers.values())

    def finish(self):
        self.waiting, self.containers = 0, dict.fromkeys(self.containers, 0)
        self.masters.clear()

    def task_of(self, node):
        return next((t for t in self.cluster.tasks if t.task_id.startswith(f"{node}.")), None)

    def observe(self, nodes):
        if self.is_down:
            raise AdapterError("the system is down")
        reports = {}
        for node in nodes:
            if (task := self.task_of(node.name)) is None:
                continue
            capacity = self.capacities.setdefault(node.name, node.capacity)
            count = self.containers.get(node.name, 0)
            while self.waiting and capacity.contains(UNIT * (count + 1)):
                self.waiting, count = self.waiting - 1, count + 1
            self.containers[node.name], masters = count, int(node.name in self.masters)
            if not Size.of(task.description.resources).contains(UNIT * count + OVERHEAD):
                self.overcommitted.append(node.name)
            reports[node.name] = NodeReport(
                capacity, UNIT * count, count, masters, protected=UNIT * masters
            )
        for name in self.containers.keys() - reports.keys():
            self.waiting += self.containers.pop(name)
        return Observation(reports, [Pending(UNIT, self.waiting)] * bool(self.waiting))

    def resize(self, name, capacity, is_urgent):
        self.capacities[name] = capacity
        while is_urgent and not capacity.contains(UNIT * self.containers[name]):
            self.containers[name] -= 1
            self.waiting += 1
            self.evictions += 1


def adapter_of(system):
    class ModelAdapter(Adapter):
        settings_type = Settings
        can_resize = is_one_per_agent = True

        def head_program(self):
            return Program(("head",), OVERHEAD, ports=("web",), ready_port="web")

        def service_programs(self):
            return {"history": Program(("history",), OVERHEAD)}

        def addresses(self):
            return {"web": self.head.url("web")}

        def node_overhead(self):
            return OVERHEAD

        def node_program(self, node):
            return Program(("node", self.head.url("web")), OVERHEAD)

        async def observe(self, nodes):
            return system.observe(nodes)

        async def resize(self, node, capacity, *, is_urgent):
            system.resize(node.name, capacity, is_urgent)

        async def drain(self, node):
            system.capacities[node.name] = Size()
            return not system.containers[node.name]

    return ModelAdapter


class Elastic:
    """A client of the leading replica's API."""

    def __init__(self, cluster, transport=None, **framework):
        self.cluster, self.system = cluster, System(cluster)
        self._framework = cluster.framework("elastic", labels=(YIELDS,), **framework)
        model = adapter_of(self.system)
        self._make = partial(
            ElasticScheduler,
            find=lambda kind: model if kind == "model" else find_adapter(kind),
            transport=transport or httpx.MockTransport(lambda _: httpx.Response(404)),
        )

    async def start(self):
        self.cluster.start_replica(self._make, self._framework)
        self.leader = self.cluster.replicas[-1]
        await self.cluster.until(lambda: self.leader.scheduler and self.scheduler.is_subscribed)
        transport = httpx.ASGITransport(make_app(self.leader.replica, ROUTES))
        self.http = httpx.AsyncClient(transport=transport, base_url="http://elastic")
        return self

    async def fail_over(self):
        self.cluster.kill(self.leader.host)
        await self.start()

    @property
    def scheduler(self):
        return self.leader.scheduler

    async def call(self, method, path, body=None):
        response = await self.http.request(method, path, json=body)
        assert response.is_success, response.text
        return response.json() if response.content else None

    async def create(self, name="pool", scaling=(), **fields):
        scaling = {"starve_s": 1, "idle_s": 10, **dict(scaling)}
        body = {"name": name, "kind": "model", "profiles": PROFILES, "scaling": scaling} | fields
        await self.call("POST", "/v1/clusters", body)
        await self.cluster.until(lambda: self.scheduler.clusters[name].observed.is_current)

    async def flex(self, direction, instances=1, **fields):
        body = {"instances": instances} | fields
        return (await self.call("PUT", f"/api/cluster/flex{direction}", body))["nodes"]

    async def status(self, name="pool"):
        return await self.call("GET", f"/v1/clusters/{name}")

    def nodes(self, name="pool"):
        return [task for task in self.cluster.tasks if task.description.name == f"{name}-node"]

    def cpus(self):
        """Return the capacities of the nodes' tasks, in ascending order."""
        return sorted((Size.of(t.description.resources) - OVERHEAD).cpus for t in self.nodes())


async def start_service(cluster, name="services", role="default", **task):
    """Start another framework, and return a function that scales its tasks of 1 CPU."""
    replica = cluster.start_replica(DeclarativeScheduler, cluster.framework(name, roles=(role,)))
    await cluster.until(lambda: replica.scheduler and replica.scheduler.is_subscribed)

    def scale(count, resources="cpus:1;mem:128MiB"):
        resources = parse_resources(resources)
        described = TaskDescription(name=name, command=("serve",), resources=resources, **task)
        replica.scheduler.replica_sets.apply(name, InstanceSpec((described,)), count)

    return scale


def count_tasks(cluster, name):
    return sum(task.description.name == name for task in cluster.tasks)
