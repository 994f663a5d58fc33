"""Batched updates: change a few instances, watch them, and roll back after too many failures."""

from collections.abc import Sequence

from msgspec.structs import replace

from schedulers.aurora import definition
from schedulers.aurora.definition import Job, UpdateConfig
from schedulers.aurora.jobs import Jobs, has_ended_by_itself, has_succeeded
from schedulers.aurora.keys import instance_name, number_of
from schedulers.aurora.records import Event, JobRecord, State, Step, Update
from schedulers.aurora.sla import Sla
from schedulers.aurora.states import describe_end
from schedulers.sdk import Instance, Instances, Launch, Term

EVENTS_MAX = 100
HISTORY_MAX = 10  # updates of one job


class Updates:
    """The updates of all jobs. A job has at most one active update."""

    def __init__(self, term: Term, instances: Instances, jobs: Jobs, sla: Sla) -> None:
        self.records = term.store.table(  # by id
            "updates", Update, role_of=lambda _, update: jobs.task_role_of(update.key)
        )
        self.active = {each.key: each for each in self.records.values() if each.is_active}
        self._term, self._instances, self._jobs, self._sla = term, instances, jobs, sla

    def history(self, key: str) -> list[Update]:
        """Return a job's updates, oldest first."""
        listed = (each for each in self.records.values() if each.key == key)
        return sorted(listed, key=lambda each: each.started_at)

    def start(self, job: Job, selected: Sequence[int] | None) -> Update | None:
        """Begin to move the selected or all instances to a job. Return None if they match it."""
        before = {number: each.version for number, each in self._jobs.active(job.key).items()}
        job_before = self._jobs.records.get(job.key)
        after = dict.fromkeys(range(job.instances), self._jobs.define(job))
        candidates = sorted({*before, *after} if selected is None else selected)
        numbers = [each for each in candidates if before.get(each) != after.get(each)]
        if not numbers:
            return None
        return self._add(job.key, job.update_config, numbers, (before, after), job_before)

    def restart(self, key: str, numbers: list[int], config: UpdateConfig) -> Update:
        """Begin to restart these active instances in their current versions."""
        versions = {number: each.version for number, each in self._jobs.active(key).items()}
        config = replace(config, rollback_on_failure=False)
        return self._add(key, config, numbers, (versions, versions), None, is_restart=True)

    def set_paused(self, update: Update, *, is_paused: bool) -> None:
        """Pause or resume an update. Instances that it has already changed keep starting."""
        if update.is_paused != is_paused:
            update.is_paused = is_paused
            self._note(update, "paused" if is_paused else "resumed")

    def pulse(self, update: Update) -> None:
        """Let an update that needs pulses continue for another interval."""
        update.pulsed_at = self._term.now()
        self.records[update.id] = update

    def abort(self, update: Update) -> None:
        """End an update, and leave the instances as they are."""
        self._end(update, "ABORTED")

    def roll_back(self, update: Update, reason: str) -> None:
        """Return the changed instances to their earlier versions, in reverse order."""
        waiting = {number for number, step in update.steps.items() if not step.is_started}
        changed = [each for each in update.numbers[: update.begun] if each not in waiting]
        update.state, update.numbers, update.is_paused = "ROLLING_BACK", changed[::-1], False
        update.begun, update.batches, update.steps, update.failed = 0, 0, {}, []
        if update.job_before is not None:
            self._jobs.records[update.key] = replace(update.job_before, changed_at=self._term.now())
        self._note(update, f"rolling back: {reason}")

    def launch_ended(self, instance: Instance, launch: Launch) -> None:
        """Count the failure of an instance that an update is watching."""
        update, number = self.active.get(instance.group), number_of(instance.name)
        step = update.steps.get(number) if update else None
        if update is None or step is None or not step.is_started:
            return
        if not has_ended_by_itself(launch):
            return
        if self._jobs.configs[instance.version].service or not has_succeeded(launch):
            update.steps[number] = replace(step, failures=step.failures + 1)
            self._note(update, f"instance {number} ended: {describe_end(launch)}")

    def advance(self, update: Update) -> None:
        """Finish the steps that have a result, and begin those that the strategy allows."""
        if update.is_paused or update.awaits_pulse(self._term.now()):
            return
        self._finish_steps(update)
        if len(update.failed) > update.config.max_total_failures:
            reason = f"these instances failed: {', '.join(map(str, update.failed))}"
            if update.state == "ROLLING_FORWARD" and update.config.rollback_on_failure:
                self.roll_back(update, reason)
            else:
                self._end(update, "FAILED")
                return
        if not update.steps and update.begun == len(update.numbers):
            self._end(update, "ROLLED_BACK" if update.state == "ROLLING_BACK" else "ROLLED_FORWARD")
            return
        for number in update.numbers[update.begun : update.begun + self._next_batch(update)]:
            update.steps[number] = Step()
            update.begun += 1
            self.records[update.id] = update
        for number, step in list(update.steps.items()):
            if not step.is_started:
                self._start_step(update, number)

    def versions(self) -> set[str]:
        """Return the versions that active updates may still need."""
        found = set()
        for update in self.active.values():
            found |= {*update.before.values(), *update.after.values()}
            found |= {update.job_before.version} if update.job_before else set()
        return found

    def _add(
        self,
        key: str,
        config: UpdateConfig,
        numbers: list[int],
        versions: tuple[dict[int, str], dict[int, str]],
        job_before: JobRecord | None,
        *,
        is_restart: bool = False,
    ) -> Update:
        for old in self.history(key)[: 1 - HISTORY_MAX]:
            del self.records[old.id]
        name, now = f"{self._term.rng.getrandbits(48):012x}", self._term.now()
        update = Update(name, key, config, numbers, *versions, job_before, now, is_restart)
        self.active[key] = update
        self._note(update, f"started for {len(numbers)} instance{'s' * (len(numbers) != 1)}")
        return update

    def _next_batch(self, update: Update) -> int:
        """Return the number of steps to begin now. This counts the batch, or pauses before it."""
        strategy = update.config.strategy
        if isinstance(strategy, definition.QueueUpdateStrategy):
            return strategy.batch_size - len(update.steps)
        if update.steps:
            return 0
        pauses = strategy.autopause_after_batch and update.state == "ROLLING_FORWARD"
        if pauses and update.batches and not update.has_paused_for_batch:
            update.has_paused_for_batch = True
            self.set_paused(update, is_paused=True)
            return 0
        update.batches, update.has_paused_for_batch = update.batches + 1, False
        if isinstance(strategy, definition.BatchUpdateStrategy):
            return strategy.batch_size
        return strategy.batch_sizes[min(update.batches, len(strategy.batch_sizes)) - 1]

    def _start_step(self, update: Update, number: int) -> None:
        instance = self._instances.get(instance_name(update.key, number))
        version = update.targets.get(number)
        # A rollback does not wait, because the failed instances may keep the SLA unmet for ever.
        is_guarded = update.config.sla_aware and update.state == "ROLLING_FORWARD"
        if is_guarded and version and instance and not self._sla.allows_stop(instance):
            return
        update.steps[number] = Step(is_started=True)
        if version is None:
            self._jobs.kill(update.key, [number])
        else:
            self._jobs.start(update.key, [number], version)
        self._note(update, f"instance {number}: {_verb(update, number)}")

    def _finish_steps(self, update: Update) -> None:
        for number, step in list(update.steps.items()):
            if not step.is_started:
                continue
            instance = self._instances.get(instance_name(update.key, number))
            has_given_up = instance and instance.goal == "stop" and not has_succeeded(instance.last)
            if step.failures > update.config.max_per_shard_failures or has_given_up:
                update.failed.append(number)
                result = "failed"
            elif self._is_done(update, instance):
                result = "done"
            else:
                continue
            del update.steps[number]
            self._note(update, f"instance {number}: {result}")

    def _is_done(self, update: Update, instance: Instance | None) -> bool:
        if instance is None or instance.goal == "stop":  # It is removed, or has succeeded.
            return True
        if instance.launch is None or not instance.is_available:
            return False
        return instance.launch.available_at + update.config.watch_secs <= self._term.now()

    def _end(self, update: Update, state: State) -> None:
        update.state, update.is_paused, update.steps = state, False, {}
        update.before, update.after = {}, {}
        del self.active[update.key]
        self._note(update, state.lower().replace("_", " "))

    def _note(self, update: Update, text: str) -> None:
        """Add an event, and store the update."""
        update.events.append(Event(self._term.now(), text))
        if len(update.events) > EVENTS_MAX:
            del update.events[0]
            update.dropped_events += 1
        self.records[update.id] = update


def _verb(update: Update, number: int) -> str:
    if number not in update.targets:
        return "removing"
    if update.state == "ROLLING_BACK":
        return "rolling back"
    if update.is_restart:
        return "restarting"
    return "updating" if number in update.before else "adding"
