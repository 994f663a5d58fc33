"""The permissions that requests for jobs need, and their records in the audit trail."""

from collections import defaultdict
from collections.abc import Iterable, Sequence

from protocol.messages.operator import Permission
from protocol.model.access import os_user_of
from schedulers.cron.job import Job
from schedulers.cron.scheduler import CronScheduler
from schedulers.cron.tasks import template_of
from schedulers.sdk.http import Caller, Request


class Access:
    """Checks one request against the roles of the jobs that it touches."""

    def __init__(self, scheduler: CronScheduler, request: Request) -> None:
        self.caller: Caller = request.state.caller
        self._scheduler, self._role_of = scheduler, scheduler.role_of

    def jobs(self, names: Iterable[str] | None = None) -> list[Job]:
        """Return the visible jobs among these names, or among all, ordered by name."""
        known = self._scheduler.jobs
        found = (known[name] for name in sorted(known if names is None else names))
        return [job for job in found if self.caller.may("view", self._role_of(job))]

    def require(self, action: str, jobs: Sequence[Job]) -> None:
        """Raises: HttpError unless the caller may perform the action on all of the jobs."""
        needs = [
            Permission(action, self._role_of(job), _os_user(job) if action == "run" else "")
            for job in jobs
        ]
        self.caller.prepare(needs)
        for job, permission in zip(jobs, needs, strict=True):
            self.caller.require([permission], job.name)

    def require_for_definitions(self, jobs: Sequence[Job]) -> None:
        """Raises: HttpError unless the caller may create these jobs or replace their namesakes."""
        known = self._scheduler.jobs
        self.require("run", [*(known[job.name] for job in jobs if job.name in known), *jobs])
        parents = {name for job in jobs for name in job.parents}
        self.require("view", [known[name] for name in sorted(parents) if name in known])

    def audit(self, action: str, verb: str, jobs: Iterable[Job]) -> None:
        """Note a change of these jobs, with one record for each role."""
        names = defaultdict(list)
        for job in jobs:
            names[self._role_of(job)].append(job.name)
        for role, listed in names.items():
            self.caller.audit(action, role, f"{verb} {', '.join(listed)}")


def _os_user(job: Job) -> str:
    return job.run_as_user and os_user_of(template_of(job).describe().container, job.run_as_user)
