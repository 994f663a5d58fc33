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
from schedulers.cron.pipelines import Pipelines
from schedulers.cron.records import JobState, Run, Trigger
from schedulers.cron.runner import OVERLAP_MESSAGE, Runner
from schedulers.cron.usage import Usage
from schedulers.sdk import DeclarativeScheduler, Instance, Term

LOW_PRIORITY_DELAY_S = 0.001  # puts a run behind the high-priority runs with the same due time
TRIM_S = 60.0
PAST_MESSAGE = "its only time had passed when the job was applied"

Change = Literal["created", "updated", "unchanged"]


class CronScheduler(DeclarativeScheduler):
    """Runs scheduled and dependent jobs.

    A job's `next_due` advances in the same commit that stores the run and declares its instance. A
    new leader therefore decides exactly the due times that its predecessor did not commit.
    """

    def __init__(self, term: Term, channels: Sequence[Channel] = ()) -> None:
        """`channels` receive a notification for each run that fails or is missed."""
        super().__init__(term)
        self._implicit_role = term.implicit_role
        table = self.store.table
        self.jobs = table("cron.jobs", Job, role_of=lambda _, job: self.role_of(job))
        self.states = table("cron.states", JobState, role_of=lambda name, _: self._role_named(name))
        self.usage = Usage(term, self.role_of, self.jobs.values())
        self.runs = RunTable(term, self.usage, self._role_named)
        self.pipelines = Pipelines(self.jobs, self.states, self.runs)
        self.runner = Runner(
            term, self.instances, self.jobs, self.runs, self._has_room, self._run_ended
        )
        self.outbox = Outbox(term, channels)
        # The ended runs of each job during this term.
        self.outcome_counts: defaultdict[str, Counter[str]] = defaultdict(Counter)

    def started(self) -> None:
        for job in self.jobs.values():
            state, only = self.states[job.name], due.only_due_time(job)
            if only is not None and state.next_due not in (None, only):
                # Earlier releases moved a past time to the next period.
                self.states[job.name] = replace(state, next_due=None, final_due=only)
                self._note_past_time(job)
            self._set_timer(job)
            for run in self.runs.active(job.name):
                self.runner.review_soon(run.key)
        self.timers.soon("trim", self._trim_history)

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
        return job.role or self._implicit_role

    def with_role(self, job: Job) -> Job:
        """Return a definition as it is stored. Without a role, it keeps its job's role.

        A new job gets the default role. The implicit role stays empty, as in older records.
        """
        if job.role:
            return job
        if (old := self.jobs.get(job.name)) is not None:
            return replace(job, role=old.role)
        role = self.term.roles.default
        self.term.roles.require(role)
        return job if role == self._implicit_role else replace(job, role=role)

    def with_pause(self, job: Job) -> Job:
        """Return a definition as it is stored, which is disabled while its job is paused."""
        old = self.jobs.get(job.name)
        is_paused = old is not None and old.disabled and self.states[job.name].is_paused
        return replace(job, disabled=True) if is_paused else job

    def set_paused(self, name: str, *, is_paused: bool) -> None:
        """Pause or resume a job. Active runs continue, and times during the pause are not due."""
        self.apply([replace(self.jobs[name], disabled=is_paused)], self.now())
        self.states[name] = replace(self.states[name], is_paused=is_paused)

    def roles_in_use(self) -> set[str]:
        return {*super().roles_in_use(), *+self.usage.jobs}

    def apply(self, jobs: Iterable[Job], now: float) -> dict[str, Change]:
        """Create or replace valid jobs that have their roles, all or none. Raises: ParentsError.

        `now` is the time of their validation, for which their due times are cached.
        """
        changed = {job.name: job for job in jobs}
        dependencies.check_graph(changed, self.jobs)
        for job in changed.values():
            if job.name in self.jobs and job != self.jobs[job.name]:
                self._decide_due(job.name)  # The old definition decides the times that are due.
        changes = {name: self._put(job, now) for name, job in changed.items()}
        for name, change in changes.items():
            if change != "unchanged":
                self._note_past_time(changed[name])
        self.timers.soon("trim", self._trim_history)
        return changes

    def remove(self, name: str) -> None:
        """Remove a job and kill its tasks. The same step must remove or change its children."""
        self.runner.forget(name)
        self.timers.cancel(("due", name))
        self.outcome_counts.pop(name, None)
        del self.states[name]
        job = self.jobs.pop(name)
        self.pipelines.link(job, None)
        self.usage.update(job, None)

    def run_now(self, name: str, arguments: tuple[str, ...] | None = None) -> int:
        """Create a run outside the schedule, and return its number."""
        run = self._new_manual_run(name, arguments)
        self.runner.submit(run)
        return run.number

    def mark_succeeded(self, name: str) -> None:
        """Record a successful run without running the job, which triggers its children."""
        run = self._new_manual_run(name, None)
        self.runner.save(outcomes.end(run, "succeeded", "marked as successful", self.now()))

    def _role_named(self, name: str) -> str:
        return self.role_of(self.jobs[name])

    def _has_room(self, job: Job) -> bool:
        return self.usage.spare_bytes(self.role_of(job)) > 0

    def _put(self, job: Job, now: float) -> Change:
        old = self.jobs.get(job.name)
        if job == old:
            return "unchanged"
        state = due.reschedule(old, job, self.states.get(job.name, JobState()), now)
        self.jobs[job.name], self.states[job.name] = job, state
        self.pipelines.link(old, job)
        self.usage.update(old, job)
        if old is not None and self.role_of(old) != self.role_of(job):
            self.runs.move_job(job.name, self.role_of(old))
        self._set_timer(job)
        for run in self.runs.active(job.name):
            self.runner.review_soon(run.key)
        return "created" if old is None else "updated"

    def _note_past_time(self, job: Job) -> None:
        """Record a missed run, once, for a one-time job that came too late for its time."""
        state, only = self.states[job.name], due.only_due_time(job)
        if only is not None and state.next_due is None and state.decided_until < only:
            self.states[job.name] = replace(state, decided_until=only)
            run = self._new_run(job.name, "schedule", only)
            self.runner.save(outcomes.end(run, "missed", PAST_MESSAGE, self.now()))

    def _trim_history(self) -> None:
        """Trim the idle jobs too of the roles that are short of room."""
        if roles := {each for each in self.usage.jobs if self.runs.is_too_large(each)}:
            for job in self.jobs.values():
                if self.role_of(job) in roles:
                    self.runs.trim(job.name)
        self.timers.set("trim", self.now() + TRIM_S, self._trim_history)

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

    def _new_manual_run(self, name: str, arguments: tuple[str, ...] | None) -> Run:
        lineage = self.pipelines.latest_lineage(name)
        return self._new_run(name, "manual", self.now(), arguments=arguments, lineage=lineage)

    def _run_ended(self, run: Run) -> None:
        job, is_error = self.jobs[run.job], outcomes.is_error(run)
        state = self.states[job.name] = outcomes.count(self.states[job.name], run)
        is_skipped = run.state == "missed" and run.message == OVERLAP_MESSAGE
        self.outcome_counts[job.name]["skipped" if is_skipped else run.state] += 1
        self.runs.trim(job.name)
        if is_error and 0 < job.disable_after_failures <= state.errors_since_success:
            self.usage.update(job, disabled := replace(job, disabled=True))
            job = self.jobs[job.name] = disabled
            self._set_timer(job)
        if is_error or (run.state == "missed" and not is_skipped):
            self.outbox.add(job, run)
        if run.state == "succeeded" or (is_error and job.soft_error):
            for name, lineage in self.pipelines.pass_on(run, self._has_room):
                self.runner.submit(self._new_run(name, "parents", self.now(), lineage=lineage))
