"""The Aurora scheduler. It receives jobs as JSON, and never evaluates a user's Python."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence

import httpx

from protocol.messages.values import Constraint, TaskDescription
from schedulers.aurora import preemption
from schedulers.aurora.constraints import limit_constraints
from schedulers.aurora.cron import Cron
from schedulers.aurora.history import History
from schedulers.aurora.jobs import Jobs
from schedulers.aurora.keys import number_of
from schedulers.aurora.sla import Sla
from schedulers.aurora.specs import complete_task, framework_roles
from schedulers.aurora.updates import Updates
from schedulers.sdk import DeclarativeScheduler, Instance, Term

TICK_S = 0.5
SWEEP_S = 60.0


class AuroraScheduler(DeclarativeScheduler):
    """Connects jobs, updates, schedules, SLAs and preemption to the SDK's hooks."""

    def __init__(
        self,
        term: Term,
        *,
        preemption_delay_s: float = preemption.DELAY_S,
        coordinators: Sequence[str] = (),
        transport: httpx.AsyncBaseTransport | None = None,
    ) -> None:
        super().__init__(term)
        self.jobs = Jobs(term, self.instances)
        self.sla = Sla(self.jobs, self.now, coordinators, transport)
        self.updates = Updates(term, self.instances, self.jobs, self.sla)
        self.cron = Cron(term, self.instances, self.jobs)
        self.preemptor = preemption.Preemptor(
            term, self.instances, self.jobs, self.extra_constraints, preemption_delay_s
        )
        self.history = History(term, self.instances, self.jobs, self.updates, self.preemptor)
        self.revision = 0  # It counts the changes of availability in this term.
        self.revised = asyncio.Event()

    def started(self) -> None:
        self._tick()
        self._sweep()

    async def run(self) -> None:
        with self.store.using_reserve():  # A full store must not stop the preemptions.
            async with asyncio.TaskGroup() as group:
                group.create_task(_repeat(self.preemptor.run_round))
                group.create_task(_repeat(self.sla.ask_coordinators))

    def roles_in_use(self) -> set[str]:
        active = (key for key in self.jobs.records if not self.history.has_ended(key))
        return set(map(self.jobs.role_of, active))

    def framework_roles(self, role: str) -> tuple[str, ...]:
        return framework_roles([role])

    def instance_changed(self, before: Instance | None, after: Instance | None) -> None:
        instance = after or before
        assert instance is not None
        self.preemptor.instance_changed(instance.name, self.instances.get(instance.name))
        if before and after and after.last is not None and after.last is not before.last:
            self.updates.launch_ended(after, after.last)
            self.jobs.launch_ended(after, after.last)
        if bool(before and before.is_available) != bool(after and after.is_available):
            self.revision += 1
            self.revised.set()  # This wakes the current waiters, although it is cleared at once.
            self.revised.clear()

    def extra_constraints(self, instance: Instance) -> tuple[Constraint, ...]:
        job = self.jobs.configs[instance.version]
        limits = tuple(limit_constraints(job, self.jobs.launches(instance.group)))
        held = self.preemptor.held_against(job)
        return (*limits, Constraint("agent", held, is_negated=True)) if held else limits

    def moves_on_drain(self, instance: Instance) -> bool:
        """Only services move. A batch instance may finish before the drain's deadline."""
        return self.jobs.configs[instance.version].service

    def prepare_task(
        self, instance: Instance, index: int, task: TaskDescription
    ) -> TaskDescription:
        assert instance.launch is not None
        job = self.jobs.configs[instance.version]
        return complete_task(job, number_of(instance.name), instance.launch, task)

    def _tick(self) -> None:
        self.timers.set("tick", self.now() + TICK_S, self._tick)
        if not self.instances.reconciliation.is_done:
            return
        for update in list(self.updates.active.values()):
            self.updates.advance(update)
        if self.drains.is_active:
            self._leave_draining_agents()

    def _leave_draining_agents(self) -> None:
        for name in [
            each.name for each in self.instances.values() if self.drains.is_draining(each)
        ]:
            instance = self.instances[name]
            is_movable = self.moves_on_drain(instance) and not instance.is_stopping
            if is_movable and self.sla.allows_stop(instance):
                self.instances.restart(name)

    def _sweep(self) -> None:
        self.timers.set("sweep", self.now() + SWEEP_S, self._sweep)
        self.history.trim()


async def _repeat(action: Callable[[], Awaitable[None]]) -> None:
    while True:
        await action()
        await asyncio.sleep(TICK_S)
