"""Connect a declarative scheduler to the driver for one term as leader."""

import asyncio
import functools
from collections.abc import Callable, Sequence
from typing import Any, TypeVar, cast

from protocol.messages.framework import InverseOffer, Offer
from protocol.messages.values import TaskState, TaskStatus
from protocol.model.task import is_ended
from schedulers.calls import RECONCILE_MAX
from schedulers.driver import Driver, Scheduler
from schedulers.sdk.killer import Killer
from schedulers.sdk.launcher import Launcher
from schedulers.sdk.pending import PendingQueue
from schedulers.sdk.roles import RoleRefusedError
from schedulers.sdk.scheduler import DeclarativeScheduler
from schedulers.sdk.store import LeadershipLostError, Store

SWEEP_S = 60.0  # between deletions of unused specs

F = TypeVar("F", bound=Callable[..., None])


def _event(callback: F) -> F:
    """Make a callback one step of the store, of which nothing is committed if it raises."""

    @functools.wraps(callback)
    def handle(session: "Session", *arguments: Any) -> None:
        with session._term.store.handling_event():
            callback(session, *arguments)

    return cast(F, handle)


def _hook(store: Store, hook: F) -> F:
    """Guard a hook that also runs inside requests, whose handler could swallow its exception."""

    def call(*arguments: Any) -> None:
        try:
            with store.using_reserve():
                hook(*arguments)
        except Exception as error:
            store.abort(LeadershipLostError(f"a hook failed, so its step is discarded: {error!r}"))
            raise

    return cast(F, call)


class Session(Scheduler):
    """Routes the driver's callbacks to the parts of the SDK."""

    def __init__(self, scheduler: DeclarativeScheduler) -> None:
        term, instances = scheduler.term, scheduler.instances
        self.driver = Driver(term.framework, self, rng=term.rng)
        self._term, self._scheduler, self._instances = term, scheduler, instances
        # Without extra constraints, instances of different groups can share a bucket.
        is_plain = type(scheduler).extra_constraints is DeclarativeScheduler.extra_constraints
        constrain = None if is_plain else scheduler.extra_constraints
        pending = PendingQueue(term, instances, scheduler.drains, constrain)
        self._launcher = Launcher(term, self.driver, instances, pending, scheduler.prepare_task)
        self._killer = Killer(term, self.driver, instances, self._launcher, scheduler.may_kill)
        self._resizer = scheduler.resizer
        self._resizer.driver, self._resizer.on_change = self.driver, self._launcher.request_soon
        self._launcher.other_needs = self._resizer.needs
        self._launcher.backlog = scheduler.backlog
        scheduler.backlog.on_change = self._launcher.request_soon
        # The scheduler's hook comes last, because it may change instances itself.
        instances.listeners.append(_hook(term.store, scheduler.instance_changed))
        scheduler.replica_sets.on_change = _hook(term.store, scheduler.replica_set_changed)
        self._role_changes: dict[int, asyncio.Future[None]] = {}  # by call
        term.roles.expand, term.roles.in_use = scheduler.framework_roles, self._roles_in_use
        term.roles.send, term.roles.on_change = self._set_roles, self._launcher.request_soon
        self._is_subscribed = asyncio.Event()
        term.store.reclaim = self._drop_unused_specs
        term.timers.set("sdk.sweep", term.now() + SWEEP_S, self._sweep)

    @_event
    def subscribed(self, driver: Driver, tasks: Sequence[TaskStatus]) -> None:
        self._scheduler.framework_id, self._scheduler.is_subscribed = driver.framework_id, True
        self._is_subscribed.set()
        for status in tasks:
            self._apply(status)
        listed = {status.task_id for status in tasks}
        doubtful = []
        for instance in self._instances.values():
            # The driver itself resolves the launches that are in flight.
            if instance.launch is not None and not self._launcher.is_in_flight(instance):
                doubtful += [each for each in instance.launch.task_ids if each not in listed]
                self._killer.schedule(instance)
        for start in range(0, len(doubtful), RECONCILE_MAX):
            driver.reconcile(doubtful[start : start + RECONCILE_MAX])
        self._instances.reconciliation.begin(doubtful)
        self._resizer.subscribed()
        self._launcher.request_soon()

    @_event
    def disconnected(self, driver: Driver) -> None:
        self._instances.reconciliation.interrupt()
        self._scheduler.is_subscribed = False
        self._is_subscribed.clear()
        self._scheduler.drains.remove()

    @_event
    def offered(self, driver: Driver, offers: Sequence[Offer]) -> None:
        self._resizer.offered(offers)
        self._launcher.offered(offers)

    @_event
    def done(self, driver: Driver, call: int) -> None:
        if (change := self._role_changes.get(call)) and not change.done():
            change.set_result(None)
        self._resizer.done(call)
        self._launcher.done(call)

    @_event
    def refused(self, driver: Driver, call: int, reason: str, text: str) -> None:
        if (change := self._role_changes.get(call)) and not change.done():
            refusal = f"the masters refused the scheduler's roles: {text or reason}"
            change.set_exception(RoleRefusedError(refusal))
        elif not self._resizer.refused(call, reason, text):
            self._launcher.refused(call, reason, text)

    @_event
    def updated(self, driver: Driver, status: TaskStatus) -> None:
        self._apply(status)
        self._instances.reconciliation.answered(status.task_id)
        if status.sequence and is_ended(status.state):
            driver.defer_acknowledgement(self._term.store.flush())

    @_event
    def inverse_offers(self, driver: Driver, offers: Sequence[InverseOffer]) -> None:
        self._scheduler.drains.add(offers)
        for offer in offers:
            affected = filter(None, map(self._instances.of_task, offer.tasks))
            can_leave = all(map(self._scheduler.moves_on_drain, affected))
            driver.answer_inverse_offers([offer.offer_id], is_leaving=can_leave)

    @_event
    def inverse_offers_rescinded(self, driver: Driver, offers: Sequence[str]) -> None:
        self._scheduler.drains.remove(offers)
        self._launcher.request_soon()

    def _apply(self, status: TaskStatus) -> None:
        instance = self._instances.of_task(status.task_id)
        if instance is not None:
            self._resizer.updated(status)
            self._instances.update(instance, status)
        elif not is_ended(status.state) and status.state != TaskState.UNKNOWN:
            self._killer.kill((status.task_id,))

    async def _set_roles(self, roles: tuple[str, ...]) -> None:
        await self._is_subscribed.wait()
        call = self.driver.set_roles(roles, self._term.framework.filters)
        self._role_changes[call] = asyncio.get_running_loop().create_future()
        try:
            await self._role_changes[call]
        finally:
            del self._role_changes[call]

    def _roles_in_use(self) -> set[str]:
        releasing = (role for role, _ in self._launcher.releases.needs())
        return {*self._scheduler.roles_in_use(), *releasing}

    def _drop_unused_specs(self) -> None:
        self._instances.drop_unused_specs(self._scheduler.replica_sets.spec_ids())

    def _sweep(self) -> None:
        self._drop_unused_specs()
        self._term.timers.set("sdk.sweep", self._term.now() + SWEEP_S, self._sweep)
