"""The model of services: apps with rolling updates, some of them with a persistent volume."""

import math
from dataclasses import dataclass, field

from tests.simulation.schedulers.models.base import PADDINGS, Model
from tests.simulation.schedulers.trace import Rule
from tests.simulation.schedulers.workloads import Workload

VOLUME = {"volumes": [{"containerPath": "data", "persistent": {"size": 16}}]}
CHECKS = [{"protocol": "TCP", "intervalSeconds": 1}]
KEEP_VOLUMES = "maxDeletedVolumes=0"  # The commands send this until the user has confirmed.


@dataclass(eq=False)
class Service(Workload):
    """`counts` has each number of instances that may apply since a deployment last succeeded."""

    has_volume: bool = False
    health_capacity: float = 1.0
    counts: list[int] = field(default_factory=list)
    count_max: int = 0
    has_served: bool = False  # A deployment of a good version has succeeded.

    @property
    def minimum(self):
        count = min(self.counts)
        minimum = math.ceil(count * self.health_capacity)
        return min(minimum, count - 1) if self.has_volume else minimum

    def allow_count(self, count):
        self.counts.append(count)
        self.count_max = max(self.count_max, count)


class Services(Model):
    kind = "service"
    workload_type = Service

    def __init__(self, world, api):
        super().__init__(world, api)
        self.actions |= {
            "update": lambda: self.update("serve"),
            "update to a version that hangs": lambda: self.update("hang"),
            "update to a version that crashes": lambda: self.update("crash"),
            "roll back": self.roll_back,
            "scale": self.scale,
            "apply a group that omits it": self.omit,
            "fill the store": self.fill,
            "redeploy the fillers": self.redeploy_fillers,
        }

    async def send_creation(self, service):
        service.has_volume = not service.padding and self.rng.random() < 0.35
        service.health_capacity = 0.5 if service.has_volume else self.rng.choice((0.5, 1.0))
        count = 0 if service.padding else self.rng.randint(1, 3)
        return await self._apply(service, f"create in {service.role}", "serve", count)

    async def send_removal(self, service):
        return await self.send(service, "remove", "DELETE", f"{_path(service)}?force=true")

    async def update(self, behaviour):
        if (service := self.choose()) is None:
            return False
        await self._observe(service)
        return await self._apply(service, "update", behaviour, service.count)

    async def hang_and_lose_instances(self):
        """Start an update that never becomes ready, and then let all old instances crash."""
        service = self.choose(lambda each: each.has_served and not each.has_volume)
        if service is None:
            return
        await self._observe(service)
        if await self._apply(service, "update", "hang", service.count):
            self.trace.note(f"the ready tasks of {service} crash")
            for each in service.ready:
                each.task.exit(1)
                self.trace.counts["service task crashed during a stuck update"] += 1

    async def redeploy_fillers(self):
        """Add large versions to the history, which the scheduler must trim."""
        await self.create_in(self.rng.choice(self.world.operator.roles), "0" * PADDINGS[1])
        fillers, results = [each for each in self.live if each.padding][-2:], []
        for service in fillers * 4:
            service.padding = self.rng.randbytes(len(service.padding) // 2).hex()
            results.append(await self._apply(service, "redeploy", "serve", 0))
        return any(results)

    async def scale(self):
        if (service := self.choose()) is None:
            return False
        await self._observe(service)
        count = self.rng.choice([each for each in range(5) if each != service.count])
        service.allow_count(count)
        path, body = f"{_path(service)}/scale{self._query()}", {"instances": count}
        if is_accepted := await self.change(service, f"scale to {count}", "POST", path, body):
            service.count = count
        return is_accepted

    async def roll_back(self):
        """The rollback of a first deployment removes the service, unless it has volumes."""
        if (service := self.choose()) is None:
            return False
        await self._observe(service)
        path = f"{_path(service)}/rollback?{KEEP_VOLUMES}"
        if not await self.change(service, "roll back", "POST", path):
            return False
        service.is_removed = not service.has_served and not await self.api.get(_path(service))
        if not service.is_removed:
            await self._observe(service, is_rolled_back=True)
        return True

    async def omit(self):
        """Apply the service's group without it. The user does not confirm a loss of data."""
        if (service := self.choose(lambda each: each.has_volume) or self.choose()) is None:
            return False
        path, group = f"/v2/quorate/apply?{KEEP_VOLUMES}&force=true", f"/{service.name}"
        response = await self.send(service, "omit", "POST", path, {"id": group, "apps": []})
        service.is_removed = response.is_success
        is_guarded = "deletedVolumes" in response.json()
        self.trace.counts["service kept its volumes against a request"] += is_guarded
        return response.is_success or is_guarded

    async def list_roles(self):
        listed = (await self.api.get("/v2/quorate/services"))["services"]
        return {each["id"].split("/")[1]: each["role"] for each in listed}

    async def audit(self):
        await super().audit()
        for each in self.live:
            if not each.padding:
                await self._observe(each)

    def check_kill(self, service, launch):
        self.require_minimum(service, launch, service.minimum)

    def check_drain(self, service, launch):
        if not service.has_volume:
            detail = f"a drain has killed {launch.task.task_id} of {service} without waiting"
            self.trace.report(Rule.MINIMUM, detail)

    async def explain_unfinished(self, service):
        await self._observe(service)
        if len(volumes := self.world.agents.volumes_of(service)) > service.count_max:
            self.trace.require(False, Rule.VOLUME, f"{service} has left data behind: {volumes}")
        return "" if service.target.is_bad else service.explain_difference()

    async def list_degraded(self):
        """Return a sentence for each service that a bad update keeps below its minimum.

        An instance with a volume is replaced in place, so its old version cannot return.
        """
        return [
            f"{each} has {len(each.ready)} ready tasks, and its minimum is {each.minimum}"
            for each in self.live
            if each.has_served and not each.has_volume and len(each.ready) < each.minimum
        ]

    async def repair(self, service):
        await self._observe(service)
        return not service.target.is_bad or await self._apply(
            service, "repair", "serve", service.count
        )

    async def _apply(self, service, text, behaviour, count):
        version = service.new_version(behaviour, self.rng.uniform(0.3, 2))
        labels = {}
        if behaviour == "hang" and self.rng.random() < 0.3:
            labels["QUORATE_DEADLINE_SECONDS"] = "8"
        surge = 0 if service.has_volume else self.rng.choice((0.5, 1.0))
        definition = service.role_field | {
            "id": f"/{service.name}/app",
            "cmd": service.command(version),
            "instances": count,
            "cpus": 0.1,
            "mem": 32,
            "env": service.environment,
            "labels": labels,
            "healthChecks": CHECKS,
            "upgradeStrategy": {
                "minimumHealthCapacity": service.health_capacity,
                "maximumOverCapacity": surge,
            },
        }
        if service.has_volume:
            definition["container"] = VOLUME
        if service.has_served and not service.target.is_bad and self.rng.random() < 0.5:
            del definition["instances"]  # The service keeps its number.
        service.allow_count(count)
        text = f"{text} with {count} of version {version.number} ({behaviour})"
        path = f"/v2/quorate/apply{self._query()}"
        if is_accepted := await self.change(service, text, "POST", path, definition):
            service.target, service.count = version, count
        return is_accepted

    async def _observe(self, service, *, is_rolled_back=False):
        """Compare the stored definition with the model. Only a rollback may have changed it."""
        status = await self.api.get(_path(service))
        self.trace.require(status, Rule.WORK, f"{service} no longer exists")
        version, count = service.version_in(status["definition"]["cmd"]), status["instances"]
        if (version, count) != (service.target, service.count):
            detail = (
                f"{service} should be {service.count} of {service.target}, "
                f"but is stored as {count} of {version}"
            )
            may_differ = is_rolled_back or service.target.is_bad
            self.trace.require(
                may_differ and version and count in service.counts, Rule.WORK, detail
            )
            self.trace.counts["service rolled back by the scheduler"] += not is_rolled_back
            service.target, service.count = version, count
        if status["state"] == "running" and not service.explain_difference():
            service.counts, service.has_served = [count], not version.is_bad

    def _query(self):
        """Without `force`, a service that is being deployed refuses another change."""
        return f"?{KEEP_VOLUMES}&force={self.rng.random() < 0.7}"


def _path(service):
    return f"/v2/quorate/services/{service.name}/app"
