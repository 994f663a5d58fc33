"""Take runs from their creation to their end: overlap, attempts, deadlines and retries."""

from collections.abc import Callable, Mapping
from functools import partial

from msgspec.structs import replace

from protocol.messages.values import TaskState
from schedulers.cron import outcomes, tasks
from schedulers.cron.history import RunTable
from schedulers.cron.job import Job
from schedulers.cron.records import Run
from schedulers.sdk import Instance, Instances, Term

ACTIVE_MAX = 100  # runs of one job; further ones are missed
OVERLAP_MESSAGE = "an earlier run had not ended"
FULL_MESSAGE = "an earlier run had not ended, and the role has no room to store another one"


class Runner:
    """Runs each attempt as an instance that does not restart and has the run's key as its group.

    A run and its instance always change in the same commit.
    """

    def __init__(
        self,
        term: Term,
        instances: Instances,
        jobs: Mapping[str, Job],
        runs: RunTable,
        has_room: Callable[[Job], bool],
        on_ended: Callable[[Run], None],
    ) -> None:
        self._term, self._instances, self._jobs, self._runs = term, instances, jobs, runs
        self._has_room, self._on_ended = has_room, on_ended
        self._implicit_role = term.implicit_role
        # A name is never reused, because the instance of a removed job may still be stopping.
        self._counters = term.store.table("cron.counters", int)

    def submit(self, run: Run) -> None:
        """Store a new run, and start, queue or miss it according to the job's overlap policy."""
        job, now = self._jobs[run.job], self._term.now()
        if job.missed_runs == "last" and run.trigger == "schedule":
            self._miss_superseded(job, now)
        active, policy = self._runs.active(run.job), job.overlap_policy
        is_skipped = policy == "skip" and run.trigger != "manual"
        if len(active) >= ACTIVE_MAX or (active and is_skipped):
            self.save(outcomes.end(run, "missed", OVERLAP_MESSAGE, now))
            return
        if active and policy != "replace" and not self._has_room(job):
            self.save(outcomes.end(run, "missed", FULL_MESSAGE, now))
            return
        if policy == "replace":
            self.cancel(run.job, f"replaced by run {run.number}")
        self._runs.put(run)
        if run.trigger == "parents":  # One success can make thousands of jobs due.
            self.review_soon(run.key)
        else:
            self._review(run.key)

    def cancel(self, job: str, reason: str) -> None:
        """Stop all active runs of a job. They are not retried."""
        for run in self._runs.active(job):
            instance = self._instances.get(run.instance)
            if instance is None or not (instance.launch or instance.last):
                self._instances.remove(run.instance)
                self.save(outcomes.end(run, "killed", reason, self._term.now()))
            elif not run.cancellation:
                self.save(replace(run, cancellation=reason))
                self._instances.stop(run.instance)

    def forget(self, job: str) -> None:
        """Kill a job's tasks and delete its runs."""
        for run in self._runs.active(job):
            self._instances.remove(run.instance)
            self._term.timers.cancel(("run", run.key))
        self._runs.delete_job(job)

    def save(self, run: Run) -> None:
        """Store a run. If it has ended, report it and let the next queued run start."""
        self._runs.put(run)
        if not run.is_active:
            self._term.timers.cancel(("run", run.key))
            for following in self._runs.active(run.job)[:1]:
                self.review_soon(following.key)
            self._on_ended(run)

    def instance_changed(self, instance: Instance) -> None:
        """Record the start of an attempt, and review the run if its instance has no launch."""
        run = self._runs.get(instance.group)
        if run is None or run.instance != instance.name:
            return
        if (launch := instance.launch) is None:
            self.review_soon(run.key)
        elif run.state == "pending" and launch.status and launch.status.state == TaskState.RUNNING:
            running = replace(
                run,
                state="running",
                started_at=launch.status.stamp_ns / 1e9 or self._term.now(),
                task_id=launch.task_ids[0],
                agent_id=launch.agent_id,
                hostname=launch.hostname,
            )
            self.save(running)

    def review_soon(self, key: str) -> None:
        """Take the run's next step, if one is due, after the current callback."""
        self._term.timers.soon(("run", key), partial(self._review, key))

    def explain(self, run: Run) -> str:
        """Return why an active run is not running, or else the run's own message."""
        if run.state == "queued":
            return OVERLAP_MESSAGE
        instance = self._instances.get(run.instance)
        if instance is not None and instance.launch and instance.launch.unreachable_at:
            return f"the agent {instance.launch.hostname} is unreachable"
        return (instance and self._instances.why_pending(instance.name)) or run.message

    def _review(self, key: str) -> None:
        run, now = self._runs.get(key), self._term.now()
        if run is None or not run.is_active:
            return
        job, instance = self._jobs[run.job], self._instances.get(run.instance)
        if instance is not None and instance.launch is not None:
            return  # The agent enforces the start deadline and the time limit.
        if instance is not None and instance.last is not None:
            self._instances.remove(instance.name)
            run = outcomes.after_attempt(job, run, instance.last, now, self._term.rng.random())
            self.save(run)
        elif run.cancellation:
            self._instances.remove(run.instance)
            self.save(outcomes.end(run, "killed", run.cancellation, now))
            return
        elif 0 < run.start_by <= now:
            reason = run.message or self.explain(run) or "no offer arrived"
            self._miss(run, f"it did not start within {job.epsilon}: {reason}")
            return
        elif instance is None and self._may_start(job, run, now):
            run = self._begin_attempt(job, run)
        times = (run.start_by, run.retry_at if run.state == "retrying" else 0)
        if run.is_active and any(times):
            at = min(filter(None, times))
            self._term.timers.set(("run", key), at, partial(self._review, key))

    def _may_start(self, job: Job, run: Run, now: float) -> bool:
        if run.state == "retrying":
            return run.retry_at <= now
        return job.overlap_policy == "allow" or self._runs.active(job.name)[0].number == run.number

    def _begin_attempt(self, job: Job, run: Run) -> Run:
        serial = self._counters["instances"] = self._counters.get("instances", 0) + 1
        name = f"{job.name}.{serial}"
        spec = tasks.make_spec(job, run.arguments)
        if not spec.role and self._implicit_role != self._term.framework.roles[0]:
            spec = replace(spec, role=self._implicit_role)  # The SDK would choose the first role.
        try:
            self._instances.declare(name, spec, group=run.key)
        except ValueError as error:  # A stored job outlives a change of the scheduler's roles.
            run = outcomes.end(run, "missed", str(error), self._term.now())
            self.save(run)
            return run
        run = replace(run, state="pending", instance=name, retry_at=0, started_at=0)
        self._runs.put(run)
        return run

    def _miss_superseded(self, job: Job, now: float) -> None:
        """Miss the scheduled runs whose windows have closed before they were launched."""
        for run in self._runs.active(job.name):
            instance = self._instances.get(run.instance)
            has_attempts = run.failures or run.interruptions
            has_launched = has_attempts or (instance and (instance.launch or instance.last))
            if run.trigger == "schedule" and not has_launched and now >= run.due_at + job.window_s:
                self._miss(run, "a later run became due before it started")

    def _miss(self, run: Run, message: str) -> None:
        self._instances.remove(run.instance)
        self.save(outcomes.end(run, "missed", message, self._term.now()))
