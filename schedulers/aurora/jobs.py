"""The stored jobs with their versions, and the start and the end of their instances."""

from collections.abc import Iterable, Iterator

from protocol.messages.values import TaskState
from schedulers.aurora.definition import Job
from schedulers.aurora.keys import instance_name, number_of
from schedulers.aurora.records import JobRecord, Schedule
from schedulers.aurora.specs import make_spec, parent_role
from schedulers.sdk import Instance, Instances, Launch, Term, is_failure


class Jobs:
    """An instance's group is its job's key. One that has finished for good has the goal `stop`."""

    def __init__(self, term: Term, instances: Instances) -> None:
        self.records = term.store.table("jobs", JobRecord)
        self.configs = term.store.table("configs", Job)  # by version
        self._failures = term.store.table("failures", int)  # of batch instances, by name
        self._term, self._instances = term, instances

    def role_of(self, key: str) -> str:
        """Return the masters' role whose access rules apply to a job."""
        return parent_role(key.split("/")[1], self._term.framework.roles)

    def members(self, key: str) -> dict[int, Instance]:
        """Return a job's instances by number, including the finished ones."""
        listed = {number_of(each.name): each for each in self._instances.in_group(key)}
        return dict(sorted(listed.items()))

    def active(self, key: str) -> dict[int, Instance]:
        """Return the instances that run or wait to run, by number."""
        return {number: each for number, each in self.members(key).items() if each.goal == "run"}

    def launches(self, key: str) -> Iterator[Launch]:
        """Yield the launches of a job's instances, including those that are being stopped."""
        return (each.launch for each in self._instances.in_group(key) if each.launch)

    def define(self, job: Job, schedule: Schedule | None = None) -> str:
        """Store a job's definition without changing an instance, and return its version."""
        version = job.version()
        self.configs[version] = job.task_config()
        self.records[job.key] = JobRecord(version, job.instances, self._term.now(), schedule)
        return version

    def start(self, key: str, numbers: Iterable[int], version: str) -> None:
        """Run these instances in a version. An instance that has a launch is restarted."""
        spec = make_spec(self.configs[version], self._term.framework.roles)
        for number in numbers:
            name = instance_name(key, number)
            self._failures.pop(name, None)
            self._instances.declare(name, spec, key)
            self._instances.restart(name)
            self._instances.reset_backoff(name)

    def start_all(self, key: str) -> None:
        """Run all instances of a job's latest definition, and remove any others."""
        record = self.records[key]
        self.kill(key, [each for each in self.members(key) if each >= record.instances])
        self.start(key, range(record.instances), record.version)

    def kill(self, key: str, numbers: Iterable[int]) -> None:
        """Stop these instances and forget them."""
        for number in numbers:
            self._failures.pop(instance_name(key, number), None)
            self._instances.remove(instance_name(key, number))

    def launch_ended(self, instance: Instance, launch: Launch) -> None:
        """Finish a batch instance that has succeeded or has used up its attempts."""
        job = self.configs[instance.version]
        if job.service or instance.goal != "run" or not is_failure(launch):
            return
        failures = self._failures.get(instance.name, 0) + 1
        if has_succeeded(launch) or 0 <= job.max_task_failures <= failures:
            self._failures.pop(instance.name, None)
            self._instances.stop(instance.name)
        else:
            self._failures[instance.name] = failures

    def drop_unused_configs(self, kept: set[str]) -> None:
        """Delete the versions that no job, no instance and no entry of `kept` refers to."""
        used = kept | {each.version for each in self.records.values()}
        used |= {each.version for each in self._instances.values()}
        for version in [each for each in self.configs if each not in used]:
            del self.configs[version]


def has_succeeded(launch: Launch | None) -> bool:
    """Return whether a launch has ended with the exit code 0."""
    status = launch.status if launch else None
    return status is not None and status.state == TaskState.FINISHED
