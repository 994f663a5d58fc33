"""The cron scheduler: it stores the jobs and creates their runs when they are due."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from functools import partial
from typing import Any, Literal

from msgspec.structs import replace

from protocol.messages.values import TaskDescription
from schedulers.cron import dependencies, due, outcomes, tasks
from schedulers.cron.history import RunTable
from schedulers.cron.job import Job
from schedulers.cron.notifications import Channel, Outbox
from schedulers.cron.records import JobState, Run, Trigger
from schedulers.cron.runner import OVERLAP_MESSAGE, Runner
from schedulers.sdk import DeclarativeScheduler, Instance, Term

LOW_PRIORITY_DELAY_S = 0.001  # puts a run behind the high-priority runs with the same due time

Change = Literal["created", "updated", "unchanged"]


class CronScheduler(DeclarativeScheduler):
    """Runs scheduled and dependent jobs.

    A job's `next_due` advances in the same commit that stores the run and declares its instance. A
    new leader therefore decides exactly the due times that its predecessor did not commit.
    """

    def __init__(self, term: Term, channels: Sequence[Channel] = ()) -> None:
        """`channels` receive a notification for each run that fails or is missed."""
        super().__init__(term)
        self.jobs = self.store.table("cron.jobs", Job)
        self.states = self.store.table("cron.states", JobState)
        self.runs = RunTable(self.store)
        self.runner = Runner(term, self.instances, self.jobs, self.runs, self._run_ended)
        self.outbox = Outbox(term, channels)
        # The ended runs of each job during this term.
        self.outcome_counts: defaultdict[str, Counter[str]] = defaultdict(Counter)
        self._children: defaultdict[str, dict[str, None]] = defaultdict(dict)

    def started(self) -> None:
        for job in self.jobs.values():
            self._link(None, job)
            self._set_timer(job)
            for run in self.runs.active(job.name):
                self.runner.review_soon(run.key)

    async def run(self) -> None:
        await self.outbox.deliver()

    def instance_changed(self, before: Instance | None, after: Instance | None) -> None:
        if after is not None:
            self.runner.instance_changed(after)

    def prepare_task(
        self, instance: Instance, index: int, task: TaskDescription
    ) -> TaskDescription:
        run = self.runs.get(instance.group)
        assert run is not None
        return tasks.add_run(task, run)

    def role_of(self, job: Job) -> str:
        """Return the role in which a job runs."""
        return job.role or self.term.framework.roles[0]

    def with_descendants(self, names: Iterable[str]) -> list[str]:
        """Return these jobs and all that depend on them, directly or not."""
        found: dict[str, None] = {}
        waiting = list(names)[::-1]
        while waiting:
            if (child := waiting.pop()) not in found:
                found[child] = None
                waiting += self.children_of(child)
        return list(found)

    def children_of(self, name: str) -> list[str]:
        """Return the jobs that have this job as a parent."""
        return list(self._children.get(name, ()))

    def apply(self, jobs: Iterable[Job]) -> dict[str, Change]:
        """Create or replace jobs that have passed `validate`, all or none. Raises: InvalidJob."""
        changed = {job.name: job for job in jobs}
        dependencies.check_graph(changed, self.jobs)
        return {name: self._put(job) for name, job in changed.items()}

    def remove(self, name: str, children: Literal["delete", "reparent"]) -> None:
        """Remove a job and kill its tasks. Its descendants are removed or get its own trigger."""
        job, waiting = self.jobs[name], [name]
        if children == "reparent":
            for child in self.children_of(name):
                self._put(dependencies.without_parent(self.jobs[child], job))
        while waiting:
            if (name := waiting.pop()) in self.jobs:
                waiting += self._children.pop(name, ())
                self._link(self.jobs.pop(name), None)
                del self.states[name]
                self.outcome_counts.pop(name, None)
                self.timers.cancel(("due", name))
                self.runner.forget(name)

    def run_now(self, name: str, arguments: tuple[str, ...] | None = None) -> int:
        """Create a run outside the schedule, and return its number."""
        run = self._new_run(name, "manual", self.now(), arguments=arguments)
        self.runner.submit(run)
        return run.number

    def mark_succeeded(self, name: str) -> None:
        """Record a successful run without running the job, which triggers its children."""
        run = self._new_run(name, "manual", self.now())
        self.runner.save(outcomes.end(run, "succeeded", "marked as successful", self.now()))

    def _put(self, job: Job) -> Change:
        old = self.jobs.get(job.name)
        if job == old:
            return "unchanged"
        if old is not None:
            self._decide_due(job.name)  # The old definition decides the times that are already due.
        state = self.states.get(job.name, JobState())
        self.jobs[job.name], self.states[job.name] = (
            job,
            due.reschedule(old, job, state, self.now()),
        )
        self._link(old, job)
        self._set_timer(job)
        for run in self.runs.active(job.name):
            self.runner.review_soon(run.key)
        return "created" if old is None else "updated"

    def _link(self, old: Job | None, new: Job | None) -> None:
        if old is not None:
            for parent in old.parents:
                self._children.get(parent, {}).pop(old.name, None)
        if new is not None:
            for parent in new.parents:
                self._children[parent][new.name] = None

    def _set_timer(self, job: Job) -> None:
        next_due = self.states[job.name].next_due
        if next_due is None or job.disabled:
            self.timers.cancel(("due", job.name))
        else:
            at = next_due + (0 if job.high_priority else LOW_PRIORITY_DELAY_S)
            self.timers.set(("due", job.name), at, partial(self._decide_due, job.name))

    def _decide_due(self, name: str) -> None:
        job, state, now = self.jobs[name], self.states[name], self.now()
        if not job.disabled and state.next_due is not None and state.next_due <= now:
            plan = due.plan_due(job, state, now)
            self.states[name] = plan.state
            if plan.missed is not None:
                first, last = plan.missed
                run = self._new_run(name, "schedule", first, last_due_at=last)
                message = f"no scheduler was leading within {job.epsilon} of the due time"
                self.runner.save(outcomes.end(run, "missed", message, now))
            for time in plan.runs:
                start_by = due.start_deadline(job, time)
                self.runner.submit(self._new_run(name, "schedule", time, start_by=start_by))
        self._set_timer(job)

    def _new_run(self, name: str, trigger: Trigger, due_at: float, **fields: Any) -> Run:
        state = self.states[name] = replace(self.states[name], runs=self.states[name].runs + 1)
        return Run(name, state.runs, due_at, trigger, **fields)

    def _run_ended(self, run: Run) -> None:
        job, is_error = self.jobs[run.job], outcomes.is_error(run)
        state = self.states[job.name] = outcomes.count(self.states[job.name], run)
        is_skipped = run.state == "missed" and run.message == OVERLAP_MESSAGE
        self.outcome_counts[job.name]["skipped" if is_skipped else run.state] += 1
        self.runs.trim(job.name, len(self.jobs))
        if is_error and 0 < job.disable_after_failures <= state.errors_since_success:
            job = self.jobs[job.name] = replace(job, disabled=True)
            self._set_timer(job)
        if is_error or (run.state == "missed" and not is_skipped):
            self.outbox.add(job, run)
        if run.state == "succeeded" or (is_error and job.soft_error):
            for child in self.children_of(job.name):
                self._parent_done(self.jobs[child], job.name)

    def _parent_done(self, child: Job, parent: str) -> None:
        if not child.disabled:
            state, is_due = dependencies.note_parent(child, self.states[child.name], parent)
            self.states[child.name] = state
            if is_due:
                self.runner.submit(self._new_run(child.name, "parents", self.now()))
