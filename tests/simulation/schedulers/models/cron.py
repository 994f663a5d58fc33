"""The model of scheduled jobs. Each due or requested run must succeed exactly once."""

from dataclasses import dataclass
from datetime import UTC, datetime

from tests.simulation.schedulers.models.base import Model
from tests.simulation.schedulers.trace import Rule
from tests.simulation.schedulers.workloads import Workload

ROOT = "/v1/scheduler"
NEVER = "R/2999-01-01T00:00:00Z/P1D"


@dataclass(eq=False)
class CronJob(Workload):
    """`count` is the number of runs that must succeed."""

    schedule: str = NEVER


class CronJobs(Model):
    kind = "cron"
    workload_type = CronJob

    def __init__(self, world, api):
        super().__init__(world, api)
        self.actions |= {
            "update": self.update,
            "run": self.run,
            "fill the store": self.fill,
        }

    async def send_creation(self, job):
        job.count = 0
        if not job.padding:
            await self.api.wait_for_leader()
            # The start lies far enough ahead for a request that waits for a new master.
            start = datetime.fromtimestamp(round(self.world.cluster.now()) + 8, UTC)
            job.count = self.rng.randint(1, 3)
            job.schedule = f"R{job.count}/{start:%Y-%m-%dT%H:%M:%SZ}/PT8S"
        return await self._apply(job, f"create in {job.role} with {job.schedule}")

    async def send_removal(self, job):
        return await self.send(job, "remove", "DELETE", f"{ROOT}/job/{job.name}")

    async def update(self):
        return (job := self.choose()) is not None and await self._apply(job, "update")

    async def run(self):
        if (job := self.choose()) is None:
            return False
        is_accepted = await self.change(job, "run", "POST", f"{ROOT}/runs/{job.name}")
        job.count += is_accepted
        return is_accepted

    async def list_roles(self):
        listed = (await self.api.get(f"{ROOT}/jobs/summary"))["jobs"]
        return {each["name"]: each["role"] for each in listed}

    async def explain_unfinished(self, job):
        stored = await self.api.get(f"{ROOT}/job/{job.name}")
        is_current = stored and job.version_in(stored["command"]) == job.target
        self.trace.require(is_current, Rule.WORK, f"{job} is not stored as {job.target}")
        for run in await self.api.get(f"{ROOT}/runs/{job.name}"):
            if run["state"] == "missed" and "no room" in run["message"]:
                continue
            detail = f"run {run['number']} of {job} is {run['state']}: {run['message']}"
            is_given_up = run["state"] in ("failed", "killed", "lost", "missed")
            self.trace.require(not is_given_up, Rule.WORK, detail)
        # While its role's room is full, a job has one active run, and records others as missed.
        is_limited = any(each.padding for each in self.workloads)
        missed = (await self.api.get(f"{ROOT}/status/{job.name}"))["missedCount"] * is_limited
        if job.successes == stored["successCount"] == job.count - missed:
            return ""
        return (
            f"{job.count - missed} runs should succeed, but {job.successes} did, "
            f"and the scheduler counts {stored['successCount']}"
        )

    async def _apply(self, job, text):
        version = job.new_version("work", self.rng.uniform(1, 7))
        variables = [{"name": name, "value": value} for name, value in job.environment.items()]
        definition = job.role_field | {
            "name": job.name,
            "command": job.command(version),
            "schedule": job.schedule,
            "epsilon": "PT30M",
            "overlap": "queue",
            "retries": 0,
            "environmentVariables": variables,
        }
        if is_accepted := await self.change(job, text, "POST", f"{ROOT}/jobs", [definition]):
            job.target = version
        return is_accepted
