"""The stored jobs with their versions, and the start and the end of their instances."""

from collections.abc import Iterable, Iterator

from schedulers.aurora.definition import Job
from schedulers.aurora.keys import instance_name, number_of
from schedulers.aurora.records import JobRecord, Schedule
from schedulers.aurora.specs import framework_roles, make_spec, parent_role, task_role
from schedulers.ends import OWN_ENDS, TaskEnd, classify_end
from schedulers.sdk import Instance, Instances, InstanceSpec, Launch, Term


class Jobs:
    """An instance's group is its job's key. One that has finished for good has the goal `stop`."""

    def __init__(self, term: Term, instances: Instances) -> None:
        self._term, self._instances = term, instances
        table = term.store.table
        self.records = table("jobs", JobRecord, role_of=lambda key, _: self.task_role_of(key))
        self.configs = table(  # by version
            "configs", Job, role_of=lambda _, job: task_role(job, self._roles_for(job.key))
        )
        self._roles = table("roles", str, role_of=lambda key, _: self.task_role_of(key))  # by key
        self._failures = table("failures", int)  # of batch instances, by name
        for key in self.records:
            if key not in self._roles:
                self._roles[key] = self._find_role(key)

    def role_of(self, key: str) -> str:
        """Return the masters' role whose access rules apply to a job."""
        return self._roles.get(key) or self.role_if_new(key)

    def role_if_new(self, key: str) -> str:
        """Return the role in which a job with this key would be created now.

        The key selects only among a fixed list. Roles that were taken up come and go, and a team
        could attract other teams' jobs by naming a sub-role after them.
        """
        roles, job_role = self._term.roles, key.split("/")[1]
        listed = self._term.framework.roles[:1] if roles.is_open else self._term.framework.roles
        found = parent_role(job_role, listed)
        is_named = not roles.is_open and found.rpartition("/")[2] == job_role
        return found if is_named else roles.login_role or found

    def task_role_of(self, key: str) -> str:
        """Return the role in which the tasks of a job's latest definition run."""
        return task_role(self.configs[self.records[key].version], self._roles_for(key))

    def spec_of(self, job: Job, role: str = "") -> InstanceSpec:
        """Return the spec of a job's instances, below `role` or else below the job's own role."""
        return make_spec(job, framework_roles([role or self.role_of(job.key)]))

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
        self._roles[job.key] = self.role_of(job.key)
        self.records[job.key] = JobRecord(version, job.instances, self._term.now(), schedule)
        return version

    def start(self, key: str, numbers: Iterable[int], version: str) -> None:
        """Run these instances in a version. An instance that has a launch is restarted."""
        names = [instance_name(key, number) for number in numbers]
        spec = self.spec_of(self.configs[version])
        self._instances.declare_all(names, spec, key, allows_any_role=True)
        for name in names:
            self._failures.pop(name, None)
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

    def forget(self, key: str) -> None:
        """Delete a job that has ended, with its finished instances."""
        self.kill(key, self.members(key))
        del self.records[key], self._roles[key]

    def launch_ended(self, instance: Instance, launch: Launch) -> None:
        """Finish a batch instance that has succeeded or has used up its attempts."""
        job = self.configs[instance.version]
        if job.service or instance.goal != "run" or not has_ended_by_itself(launch):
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

    def _roles_for(self, key: str) -> tuple[str, ...]:
        return framework_roles([self.role_of(key)])

    def _find_role(self, key: str) -> str:
        """Return the role of a job that release 0.2.0 stored without one."""
        if members := self._instances.in_group(key):
            return self._instances.role_of(members[0].spec_id).rpartition("/")[0]
        roles = (self._term.implicit_role, *self._term.framework.roles)
        return parent_role(key.split("/")[1], roles)


def has_ended_by_itself(launch: Launch) -> bool:
    """Return whether a launch's end counts as an attempt. The cluster's own acts never do."""
    return not launch.kill_at and classify_end(launch.status) in OWN_ENDS


def has_succeeded(launch: Launch | None) -> bool:
    """Return whether a launch has ended with the exit code 0."""
    return launch is not None and classify_end(launch.status) is TaskEnd.SUCCEEDED
