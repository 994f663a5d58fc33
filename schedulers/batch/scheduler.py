"""The batch scheduler: it moves each element from the queue to an instance and to its result."""

import asyncio
import dataclasses
from collections import Counter
from functools import partial

from msgspec.structs import replace

from protocol.messages.values import TaskDescription, Variable
from schedulers.batch.accounts import Account
from schedulers.batch.definition import make_spec
from schedulers.batch.dispatcher import Dispatcher
from schedulers.batch.job import Job, State
from schedulers.batch.jobs import Jobs
from schedulers.batch.outcomes import after_attempt
from schedulers.batch.rebalancer import Rebalancer
from schedulers.sdk import DeclarativeScheduler, Instance, Term
from schedulers.sdk.agents import POLL_S_PER_AGENT

PREEMPT_AFTER_S = 30.0
ROUND_S = 5.0
UNLAUNCHED_S_MAX = 30.0  # An element whose offer was withdrawn returns to the queue after this.


class BatchScheduler(DeclarativeScheduler):
    """Only running elements are instances, so a queued job costs no more than its definition."""

    def __init__(
        self, term: Term, preempt_after_s: float = PREEMPT_AFTER_S, *, preempts: bool = True
    ) -> None:
        super().__init__(term)
        self.jobs = Jobs(term)
        # By role and owner.
        self.weights = self.store.table("weights", dict[str, float], role_of=lambda role, _: role)
        self.backlog = self.dispatcher = Dispatcher(term, self._start)
        self.outcome_counts: Counter[tuple[str, str]] = Counter()  # by role and outcome
        preempt = self._preempt if preempts else None
        self._rebalancer = Rebalancer(
            term, self.instances, self.dispatcher, preempt, preempt_after_s
        )
        self._round_s = min(ROUND_S, max(1.0, preempt_after_s))

    def started(self) -> None:
        for job in self.jobs.values():
            if job.unfinished:
                self._enqueue(job)
        for instance in sorted(self.instances.values(), key=lambda each: each.created_at):
            self._mark_running(*self.jobs.element(instance.name))
        for element_id, run in self.jobs.runs.items():
            job, position = self.jobs.element(element_id)
            if job.states[position] == State.QUEUED and run.retry_at > self.now():
                self._delay(job, position, run.retry_at)

    async def run(self) -> None:
        while True:
            if self.jobs.active_count:
                await self.agents.refresh()
            self.dispatcher.update_hosts()
            if self.is_subscribed and self.instances.reconciliation.is_done:
                self.store.require_room({})
                self._requeue_unlaunched()
                self._rebalancer.run_round()
            while self.jobs.prune():  # noqa: ASYNC110 - The pause lets the lease be renewed.
                await asyncio.sleep(0)
            await asyncio.sleep(max(self._round_s, POLL_S_PER_AGENT * len(self.agents.hosts or ())))

    def roles_in_use(self) -> set[str]:
        return {*super().roles_in_use(), *+self.jobs.active_jobs}

    def submit(self, job: Job) -> None:
        """Queue a valid job, and set its ID."""
        self.jobs.add(job)
        self._enqueue(job)

    def cancel(self, job: Job, position: int | None = None) -> None:
        """Cancel one element, or all unfinished ones. Running elements end after their kill."""
        if not job.unfinished:
            return
        account = self._account_of(job)
        if position is None:
            running = list(job.positions_in(State.RUNNING))
            account.waiting -= job.unfinished - len(running)
            for each in job.positions_in(State.RETRYING):
                self.timers.cancel(("retry", job.id, each))
            self.jobs.cancel_waiting(job)
        else:
            running = [position] if job.states[position] == State.RUNNING else []
            if job.states[position] in (State.QUEUED, State.RETRYING):
                account.waiting -= 1
                self.timers.cancel(("retry", job.id, position))
                self.jobs.end_element(job, position, State.CANCELLED)
        self._update_queue(job)
        for each in running:
            self.jobs.put_run(
                job, each, replace(self.jobs.run_of(job, each), stopped_as="cancelled")
            )
            self.instances.stop(job.element_id(each))

    def weight_of(self, role: str, owner: str) -> float:
        """Return a user's weight in a role."""
        return self.weights.get(role, {}).get(owner, 1.0)

    def set_weight(self, role: str, owner: str, weight: float) -> None:
        """Store a user's weight in a role."""
        weights = self.weights.get(role, {}) | {owner: weight}
        if kept := {name: each for name, each in weights.items() if each != 1}:
            self.weights[role] = kept
        else:
            self.weights.pop(role, None)
        if account := self.dispatcher.accounts.get(role, {}).get(owner):
            account.weight = weight
            self.dispatcher.on_change()

    def prepare_task(
        self, instance: Instance, index: int, task: TaskDescription
    ) -> TaskDescription:
        job, position = self.jobs.element(instance.name)
        variables = {
            "BATCH_JOB_ID": str(job.id),
            "BATCH_OWNER": job.record.owner,
            "BATCH_ATTEMPT": str(self.jobs.run_of(job, position).attempts + 1),
        }
        if job.is_array:
            variables["BATCH_INDEX"] = str(job.indexes[position])
        own = (each for each in task.environment if each.name not in variables)
        added = (Variable(name, value) for name, value in variables.items())
        return dataclasses.replace(task, environment=(*own, *added))

    def instance_changed(self, before: Instance | None, after: Instance | None) -> None:
        # Several changes may be queued, and only the latest one describes the instance.
        if after is None or self.instances.get(after.name) is not after or after.launch:
            return
        if after.goal == "stop" or (after.goal == "run" and after.is_finished):
            self.instances.remove(after.name)
            self._settle(after)

    def _settle(self, instance: Instance) -> None:
        job, position = self.jobs.element(instance.name)
        account, run = self._account_of(job), self.jobs.run_of(job, position)
        del account.running[instance.name]
        account.usage -= Counter(job.need.resources.scalars)
        if instance.last is not None:
            run, state = after_attempt(job.record.definition, run, instance.last, self.now())
            self.outcome_counts[job.record.role, run.latest[-1].outcome] += 1
        else:  # It was never launched.
            state = State.CANCELLED if run.stopped_as == "cancelled" else State.QUEUED
            run = replace(run, stopped_as="")
        if not state.is_ended and not self.jobs.has_room(job.record.role):
            run = replace(run, latest=())  # Only the counters have reserved room.
        self.jobs.put_run(job, position, run)
        if state.is_ended:
            self.jobs.end_element(job, position, state)
        else:
            account.waiting += 1
            job.set_state(position, State.QUEUED)
            if state == State.RETRYING:
                self._delay(job, position, run.retry_at)
        self._update_queue(job)

    def _start(self, job: Job) -> str:
        position = job.states.index(State.QUEUED)
        self._mark_running(job, position)
        name = job.element_id(position)
        self.instances.declare(name, make_spec(job.record.definition, job.record.role))
        return name

    def _preempt(self, name: str) -> None:
        job, position = self.jobs.element(name)
        run = replace(self.jobs.run_of(job, position), stopped_as="preempted")
        self.jobs.put_run(job, position, run)
        self.instances.stop(name)

    def _requeue_unlaunched(self) -> None:
        oldest = self.now() - UNLAUNCHED_S_MAX
        for instance in list(self.instances.values()):
            if instance.launch is None and instance.created_at < oldest:
                self.instances.stop(instance.name)

    def _enqueue(self, job: Job) -> None:
        self._account_of(job).waiting += job.unfinished
        self._update_queue(job)

    def _mark_running(self, job: Job, position: int) -> None:
        account = self._account_of(job)
        job.set_state(position, State.RUNNING)
        account.waiting -= 1
        account.running[job.element_id(position)] = job
        account.usage.update(job.need.resources.scalars)
        self._update_queue(job)

    def _delay(self, job: Job, position: int, until: float) -> None:
        job.set_state(position, State.RETRYING)
        self.timers.set(("retry", job.id, position), until, partial(self._wake, job, position))
        self._update_queue(job)

    def _wake(self, job: Job, position: int) -> None:
        job.set_state(position, State.QUEUED)
        self._update_queue(job)

    def _account_of(self, job: Job) -> Account:
        role, owner = job.record.role, job.record.owner
        accounts = self.dispatcher.accounts.setdefault(role, {})
        if owner not in accounts:
            accounts[owner] = Account(role, owner, self.weight_of(role, owner))
        return accounts[owner]

    def _update_queue(self, job: Job) -> None:
        account = self._account_of(job)
        account.update(job, self.now())
        if not account.running and not account.waiting:
            del self.dispatcher.accounts[account.role][account.owner]
        self.dispatcher.on_change()
