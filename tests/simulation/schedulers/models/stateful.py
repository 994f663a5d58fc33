"""The model of stateful sets, whose members keep their volumes and stop one at a time."""

import re
from dataclasses import dataclass

from tests.simulation.schedulers.models.base import Model
from tests.simulation.schedulers.models.services import CHECKS, VOLUME
from tests.simulation.schedulers.trace import Rule
from tests.simulation.schedulers.workloads import Workload

ROOT = "/v2/quorate/stateful"


@dataclass(eq=False)
class StatefulSet(Workload):
    quorum: int = 0  # All members but one, of the smallest size since the set was last running.
    count_max: int = 0

    def allow_count(self, count):
        self.quorum, self.count_max = min(self.quorum, count - 1), max(self.count_max, count)


class StatefulSets(Model):
    kind = "stateful"
    workload_type = StatefulSet

    def __init__(self, world, api):
        super().__init__(world, api)
        self.actions |= {
            "update": lambda: self.update("serve"),
            "update to a version that hangs": lambda: self.update("hang"),
            "scale": self.scale,
        }

    async def send_creation(self, stateful):
        stateful.count = stateful.count_max = self.rng.randint(2, 3)
        stateful.quorum = stateful.count - 1
        return await self._apply(stateful, f"create in {stateful.role}", "serve")

    async def send_removal(self, stateful):
        return await self.send(stateful, "remove", "DELETE", f"{ROOT}/{stateful.name}")

    async def update(self, behaviour):
        stateful = self.choose()
        return stateful is not None and await self._apply(stateful, "update", behaviour)

    async def scale(self):
        if (stateful := self.choose()) is None:
            return False
        count = self.rng.choice([each for each in (1, 2, 3) if each != stateful.count])
        stateful.allow_count(count)
        path, body = f"{ROOT}/{stateful.name}::scale", {"instances": count}
        if is_accepted := await self.change(stateful, f"scale to {count}", "POST", path, body):
            stateful.count = count
        return is_accepted

    async def list_roles(self):
        listed = {each["id"][1:]: each for each in (await self.api.get(ROOT))["sets"]}
        for each in self.live:
            if (
                listed.get(each.name, {}).get("state") == "running"
                and not each.explain_difference()
            ):
                each.quorum = each.count - 1
        return {name: each["role"] for name, each in listed.items()}

    def check_kill(self, stateful, launch):
        self.require_minimum(stateful, launch, stateful.quorum)

    async def explain_unfinished(self, stateful):
        if len(volumes := self.world.agents.volumes_of(stateful)) > stateful.count_max:
            self.trace.require(False, Rule.VOLUME, f"{stateful} has left data behind: {volumes}")
        is_stalled = stateful.target.is_bad or self._has_lost_quorum(stateful)
        if is_stalled or not (difference := stateful.explain_difference()):
            return ""
        status = await self.api.get(f"{ROOT}/{stateful.name}")
        reason = status["reason"] if status else "it does not exist"
        if self._is_port_taken(stateful, reason):
            self.trace.counts["stateful set waits for a port"] += 1
            return ""
        return f"{difference}; the scheduler says: {reason}"

    async def repair(self, stateful):
        if self._has_lost_quorum(stateful):
            stateful.quorum = 0
            return await self._apply(stateful, "repair by force", "serve", "?force=true")
        return not stateful.target.is_bad or await self._apply(stateful, "repair", "serve")

    def _is_port_taken(self, stateful, reason):
        """Return whether a member waits for another task's port, which is not reserved for it."""
        if not (found := re.search(r"ports:\[(\d+)", reason)):
            return False
        port, own = int(found[1]), [each.task for each in stateful.running]
        hosts = [host for host, *_ in self.world.agents.volumes_of(stateful)]
        return any(
            first <= port <= last
            for task in self.world.cluster.tasks
            if task not in own and (task.agent.name in hosts or len(hosts) < stateful.count)
            for first, last in task.description.resources.ranges.get("ports", ())
        )

    def _has_lost_quorum(self, stateful):
        """Return whether several members hang, in which case only a forced update continues."""
        return sum(each.version.is_bad for each in stateful.running) > 1

    async def _apply(self, stateful, text, behaviour, query=""):
        version = stateful.new_version(behaviour, self.rng.uniform(0.3, 1.5))
        definition = stateful.role_field | {
            "id": f"/{stateful.name}",
            "cmd": stateful.command(version),
            "instances": stateful.count,
            "cpus": 0.1,
            "mem": 32,
            "minReadySeconds": 1,
            "healthChecks": CHECKS,
            "container": VOLUME,
        }
        text = f"{text} with {stateful.count} of version {version.number} ({behaviour})"
        if is_accepted := await self.change(stateful, text, "POST", ROOT + query, definition):
            stateful.target = version
        return is_accepted
