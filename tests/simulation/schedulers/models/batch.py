"""The model of batch jobs. Only a job's own exit code uses up a retry."""

from dataclasses import dataclass

from protocol.messages.values import TaskReason
from tests.simulation.schedulers.models.base import Model
from tests.simulation.schedulers.trace import Rule
from tests.simulation.schedulers.workloads import Workload


@dataclass(eq=False)
class BatchJob(Workload):
    """`name` becomes the job's ID, and `count` is its number of elements."""

    retries: int = 0

    @property
    def exits(self):
        reasons = (each.task.status.reason for each in self.launches)
        return sum(each == TaskReason.COMMAND_EXITED for each in reasons)

    @property
    def expected_exits(self):
        return self.count * (1 + self.retries * self.target.is_bad)


class BatchJobs(Model):
    kind = "batch"
    workload_type = BatchJob
    reuses_names = False

    def __init__(self, world, api):
        super().__init__(world, api)
        self.actions = {
            "submit": self.submit,
            "cancel": self.remove_any,
            "fill the store": self.fill,
        }

    async def submit(self):
        return await self.create_in(self.rng.choice(self.world.operator.roles))

    async def send_creation(self, job):
        behaviour = "crash" if self.rng.random() < 0.15 else "work"
        job.target = job.new_version(behaviour, self.rng.uniform(2, 18))
        job.count, job.retries = self.rng.randint(1, 3), int(job.target.is_bad)
        definition = job.role_field | {
            "command": job.command(job.target),
            "array": f"1-{job.count}" if job.count > 1 else "",
            "retries": job.retries,
            "retryDelaySeconds": 1,
            "cpus": 100 if job.padding else 0.2,  # A filler stays in the queue.
            "env": job.environment,
        }
        text = f"submit in {job.role} with {job.count} elements ({behaviour})"
        body = {"owner": job.role, "jobs": [definition]}
        response = await self.send(job, text, "POST", "/v1/jobs", body)
        if response.is_success:
            job.name = response.json()["jobs"][0]["id"]
            is_new = all(each.name != job.name for each in self.workloads)
            self.trace.require(is_new, Rule.WORK, f"{job} has the ID of an earlier job")
        return response.is_success

    async def send_removal(self, job):
        return await self.send(job, "cancel", "POST", "/v1/cancel", {"ids": [job.name]})

    async def list_roles(self):
        return {each["id"]: each["role"] for each in (await self.api.get("/v1/jobs"))["jobs"]}

    def may_be_unlisted(self, job):
        """A job that has ended may leave the history."""
        return job.exits == job.expected_exits

    async def explain_unfinished(self, job):
        status = await self.api.get(f"/v1/jobs/{job.name}")
        expected = "failed" if job.target.is_bad else "succeeded"
        state = status["state"] if status else "forgotten"
        if state in ("queued", "running", "retrying"):
            return "" if job.padding else f"it is {state}: {status['reason']}"
        detail = f"{job} is {state} after {job.exits} of {job.expected_exits} exits"
        is_correct = state in (expected, "forgotten") and job.exits == job.expected_exits
        self.trace.require(is_correct, Rule.WORK, detail)
        return ""
