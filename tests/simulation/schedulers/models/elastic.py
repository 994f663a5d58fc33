"""The model of elastic clusters. Their systems are idle, so each keeps `min_nodes` nodes."""

from schedulers.elastic.adapters.adapter import Adapter, NodeReport, Observation, Program, Settings
from schedulers.elastic.sizes import Size
from tests.simulation.schedulers.models.base import Model
from tests.simulation.schedulers.trace import Rule

OVERHEAD = Size(0.01, 32)


def idle_adapter(cluster):
    """Return the adapter of a system without work, which a node joins as soon as its task runs."""

    class IdleAdapter(Adapter):
        settings_type = Settings

        def head_program(self):
            return Program(("head",), OVERHEAD, ports=("web",), ready_port="web")

        def addresses(self):
            return {"web": self.head.url("web")}

        def node_overhead(self):
            return OVERHEAD

        def node_program(self, node):
            return Program(("node", node.name), OVERHEAD)

        async def observe(self, nodes):
            running = {task.description.command[-1] for task in cluster.tasks}
            return Observation({each.name: NodeReport() for each in nodes if each.name in running})

        async def drain(self, node):
            return True

    return IdleAdapter


class ElasticClusters(Model):
    kind = "elastic"

    def __init__(self, world, api):
        super().__init__(world, api)
        self.actions |= {
            "scale": self.scale,
            "fill the store": self.fill,
        }

    async def send_creation(self, pool):
        pool.target = pool.new_version("serve")
        count = 0 if pool.padding else self.rng.randint(1, 2)
        return await self._apply(pool, f"create in {pool.role}", count)

    async def send_removal(self, pool):
        return await self.send(pool, "remove", "DELETE", f"/v1/clusters/{pool.name}")

    async def scale(self):
        if (pool := self.choose()) is None:
            return False
        count = self.rng.choice([each for each in range(4) if each != pool.count])
        return await self._apply(pool, "scale", count)

    async def list_roles(self):
        return {each["name"]: each["role"] for each in await self.api.get("/v1/clusters")}

    async def explain_unfinished(self, pool):
        status = await self.api.get(f"/v1/clusters/{pool.name}")
        is_current = status and status["definition"]["scaling"]["min_nodes"] == pool.count
        self.trace.require(is_current, Rule.WORK, f"{pool} is not stored with {pool.count} nodes")
        programs = sorted(each.task.description.command[0] for each in pool.running)
        if programs == ["head", *["node"] * pool.count]:
            return ""
        return f"it should have a head and {pool.count} nodes, but has {programs}"

    async def _apply(self, pool, text, count):
        definition = pool.role_field | {
            "name": pool.name,
            "kind": "idle",
            "environment": pool.environment | {"TAG": pool.command(pool.target)},
            "profiles": {"tiny": {"cpus": 0.1, "mem": 32}},
            "scaling": {"min_nodes": count, "idle_s": 2},
        }
        text = f"{text} with {count} nodes"
        if is_accepted := await self.change(pool, text, "POST", "/v1/clusters", definition):
            pool.count = count
        return is_accepted
