"""The model of Aurora's jobs: services with an SLA, and batch jobs that may fail only once."""

from dataclasses import dataclass

from tests.simulation.schedulers.models.base import Model
from tests.simulation.schedulers.trace import Rule
from tests.simulation.schedulers.workloads import Version, Workload

MIB = 1 << 20
SLA_COUNT = 1


@dataclass(eq=False)
class AuroraJob(Workload):
    """A bad update must be rolled back, so `target` is always a good version."""

    key_role: str = ""
    previous: tuple[Version, int] | None = (
        None  # The target and the count that a rollback restores.
    )
    is_hanging: bool = False
    obeys_sla: bool = True  # Rollbacks and removals of instances do not wait for the SLA.

    @property
    def is_service(self):
        return self.target.behaviour == "serve" and not self.padding

    @property
    def path(self):
        return f"/v1/jobs/c/{self.key_role}/prod/{self.name}"


class AuroraJobs(Model):
    kind = "aurora"
    workload_type = AuroraJob
    reuses_names = False  # A killed job stays on record.

    def __init__(self, world, api):
        super().__init__(world, api)
        self.actions |= {
            "update": lambda: self.update("serve"),
            "update to a bad version": lambda: self.update(self.rng.choice(("hang", "crash"))),
            "roll back": self.roll_back_any,
            "fill the store": self.fill,
        }

    async def send_creation(self, job):
        # A job whose own role is not served runs in the first role. The operator may add it later.
        is_served = job.names_role or "ops" in self.world.operator.roles
        job.key_role = job.role if is_served else "ops"
        has_service = any(each.is_service for each in self.live)
        if has_service and self.rng.random() < 0.5:
            job.target = job.new_version("work", self.rng.uniform(4, 18))
        else:
            job.target = job.new_version("serve")
        job.count = self.rng.randint(2, 3)
        definition = self._define(job, job.target, job.count)
        text = f"create in {job.role} with {job.count} instances ({job.target.behaviour})"
        path = "/v1/cron" if job.padding else "/v1/jobs"
        return await self.change(job, text, "POST", path, {"job": definition})

    async def send_removal(self, job):
        if job.padding:
            return await self.send(job, "deschedule", "DELETE", f"{job.path}/cron")
        if job.previous is not None:
            await self.send(job, "abort any update of", "POST", f"{job.path}/updates/abort")
        return await self.send(job, "kill", "POST", f"{job.path}/kill", {})

    async def update(self, behaviour):
        """Start an update, which may also change the number of instances."""
        if (job := self.choose(lambda each: each.is_service)) is None:
            return False
        version, count = job.new_version(behaviour), self.rng.randint(2, 3)
        job.obeys_sla &= count >= job.count and not version.is_bad
        text = f"update to {count} of version {version.number} ({behaviour})"
        body = {"job": self._define(job, version, count)}
        if is_accepted := await self.change(job, text, "POST", "/v1/updates", body):
            job.previous, job.is_hanging = (job.target, job.count), behaviour == "hang"
            if not version.is_bad:
                job.target, job.count = version, count
        return is_accepted

    async def roll_back_any(self):
        job = self.choose(lambda each: each.previous is not None)
        return job is not None and await self._roll_back(job)

    async def list_roles(self):
        listed = {each["key"].rpartition("/")[2]: each for each in await self.api.get("/v1/jobs")}
        for job in self.live:
            is_idle = job.name in listed and not listed[job.name]["update"]
            if job.is_service and is_idle and not job.explain_difference():
                job.previous, job.obeys_sla = None, True
        return {name: each["role"].partition("/")[0] for name, each in listed.items()}

    def may_be_unlisted(self, job):
        """A job that has ended may leave the history."""
        return job.successes == job.count

    def check_kill(self, job, launch):
        if job.is_service and job.obeys_sla:
            self.require_minimum(job, launch, SLA_COUNT)

    async def explain_unfinished(self, job):
        if job.padding or job.is_hanging:
            return ""
        if job.is_service:
            return job.explain_difference()
        status = await self.api.get(job.path)
        states = [each["state"] for each in status["instances"]] if status else []
        self.trace.require("FAILED" not in states, Rule.WORK, f"{job} has failed: {states}")
        if job.successes == job.count and set(states) <= {"FINISHED"}:
            return ""
        return f"{job.successes} of {job.count} instances have succeeded: {states}"

    async def repair(self, job):
        return not job.is_hanging or await self._roll_back(job)

    async def _roll_back(self, job):
        job.obeys_sla = False
        path = f"{job.path}/updates/rollback"
        if is_accepted := await self.change(job, "roll back", "POST", path):
            (job.target, job.count), job.is_hanging = job.previous, False
        return is_accepted

    def _define(self, job, version, count):
        process = {"name": "main", "cmdline": f"{job.command(version)} {job.padding}"}
        task = {"processes": [process], "resources": {"cpu": 0.1, "ram": MIB, "disk": MIB}}
        key = {"cluster": "c", "role": job.key_role, "environment": "prod", "name": job.name}
        definition = key | {"task": task, "instances": count, "max_task_failures": 1}
        if job.padding:
            return definition | {"cron_schedule": "0 0 1 7 *"}
        if not job.is_service:
            return definition
        return definition | {
            "service": True,
            "sla_policy": {"kind": "CountSlaPolicy", "count": SLA_COUNT, "duration_secs": 0},
            "update_config": {"watch_secs": 1, "batch_size": 2, "sla_aware": True},
        }
