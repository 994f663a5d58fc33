"""Request resources for waiting instances, match the offers, and launch on them."""

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from functools import partial

from msgspec.structs import replace

from protocol.constraints import is_admitted
from protocol.errors import Overloaded
from protocol.messages.framework import LaunchTask, Offer, Operation
from protocol.messages.values import TaskDescription
from protocol.resources import Resources
from protocol.support.library_logging import log
from schedulers.driver import Driver
from schedulers.sdk import launching
from schedulers.sdk.backlog import Backlog
from schedulers.sdk.context import Term
from schedulers.sdk.instance import Instance
from schedulers.sdk.instances import Instances
from schedulers.sdk.pending import PendingQueue
from schedulers.sdk.placement import Need
from schedulers.sdk.requests import make_wants, widen_for_fixed_ports
from schedulers.sdk.volumes import VolumeReleases

OPERATIONS_MAX = 200  # in one accept, which has to fit in one frame
MATCHED_MAX = 500  # operations per iteration of the event loop, so that the lease is still renewed
NO_FILTER_S = 0.001  # 0 would select the masters' default filter
UNSUITABLE_FILTER_S = 1.0
TURN_S = 1.0  # how long one part of an oversized request stays in force
# Refusals that say that a task can never be launched as it is described.
INVALID_PREFIXES = ("BAD_", "TOO_", "NOT_PERMITTED", "NOT_ALLOWED", "OVER_CLAIMED", "DUPLICATE_")

Prepare = Callable[[Instance, int, TaskDescription], TaskDescription]


@dataclass(slots=True)
class _Accept:
    offer: Offer
    operations: list[Operation] = field(default_factory=list)
    launches: dict[str, str] = field(default_factory=dict)  # first task id → instance
    released: list[str] = field(default_factory=list)


class Launcher:
    """Stores each launch first and accepts the offer afterwards, so no task is ever a surprise."""

    def __init__(
        self,
        term: Term,
        driver: Driver,
        instances: Instances,
        pending: PendingQueue,
        prepare: Prepare,
    ) -> None:
        self.on_settled: Callable[[Instance], None] = lambda instance: None
        self.other_needs: Callable[[], Iterable[tuple[str, Need]]] = tuple  # with their roles
        self.backlog = Backlog()
        self._term, self._driver, self._instances = term, driver, instances
        self._pending, self._prepare = pending, prepare
        self.releases = VolumeReleases(term, instances)
        self._unmatched: deque[Offer] = deque()
        self._accepts: dict[int, _Accept] = {}  # by call
        self._in_flight: set[str] = set()  # first task ids of launches with an unknown outcome
        self._suspects: set[str] = set()  # instances of a refused accept; each is tried alone
        self._unsent = 0  # accepts that wait for their launches to be stored
        self._turn = 0
        pending.on_change = self.releases.on_change = self.request_soon
        term.agents.on_change = self._agents_changed
        instances.listeners.append(self._instance_changed)

    def is_in_flight(self, instance: Instance) -> bool:
        """Return whether the masters may not have received the instance's launch yet."""
        return instance.launch is not None and instance.launch.task_ids[0] in self._in_flight

    def request_soon(self) -> None:
        """Tell the masters what is needed, once for all changes of this loop iteration."""
        self._term.timers.soon("sdk.request", self._request)

    def offered(self, offers: Sequence[Offer]) -> None:
        """Place waiting instances on the offers, and decline the offers that none fits."""
        self._unmatched += offers
        self._term.timers.soon("sdk.offers", self._match)

    def _match(self) -> None:
        unsuitable, matched = [], 0
        while self._unmatched and matched < MATCHED_MAX:
            offer = self._unmatched.popleft()
            if offer.offer_id not in self._driver.offers:
                continue  # It was rescinded while it waited.
            accept = _Accept(offer)
            accept.operations, accept.released = self.releases.operations(offer)
            if not accept.operations:
                self._fill(accept)
            matched += len(accept.operations)
            if accept.operations:
                self._unsent += 1
                self._term.store.after_commit(partial(self._send, accept))
            else:
                unsuitable.append(offer)
        if unsuitable:
            self._driver.decline(unsuitable, UNSUITABLE_FILTER_S)
        if self._unmatched:
            self._term.timers.soon("sdk.offers", self._match)

    def done(self, call: int) -> None:
        """Handle the success of a call."""
        if accept := self._accepts.pop(call, None):
            self.releases.forget(accept.released)
            for instance in self._settle(accept):
                self._suspects.discard(instance.name)
                self.on_settled(instance)

    def refused(self, call: int, reason: str, text: str) -> None:
        """Handle a call that had no effect."""
        if accept := self._accepts.pop(call, None):
            self._undo(accept, reason, text)
        else:
            log.warning("the masters refused a call", reason=reason, text=text)

    def _instance_changed(self, before: Instance | None, after: Instance | None) -> None:
        if before is not None and after is None:
            self._suspects.discard(before.name)

    def _agents_changed(self) -> None:
        if self._pending:
            self.request_soon()

    def _request(self) -> None:
        # A request must not overtake an accept: the masters match each launch to the request, to
        # record its wait and constraints. `_send` asks again.
        if self._unsent or not self._driver.is_subscribed:
            return
        needs: dict[str, list[tuple[Need, int]]] = {each: [] for each in self._term.framework.roles}
        for instance, count in self._pending.heads():
            role = self._pending.role_of(instance)
            need, hosts = self._pending.need_of(instance), self._term.agents.hosts or ()
            needs.get(role, []).extend(widen_for_fixed_ports(need, count, hosts))
        for role, need in (*self.releases.needs(), *self.other_needs()):
            needs.get(role, []).append((need, 1))
        for role, need, count in self.backlog.needs():
            needs.get(role, []).append((need, count))
        for role, listed in needs.items():
            wants, is_partial = make_wants(listed, self._turn)
            try:
                self._driver.request(wants, role)
            except Overloaded:
                is_partial = True
            if is_partial:
                self._term.timers.ensure("sdk.turn", self._term.now() + TURN_S, self._next_turn)

    def _next_turn(self) -> None:
        self._turn += 1
        self._request()

    def _fill(self, accept: _Accept) -> None:
        offer, free = accept.offer, accept.offer.resources
        for names in self._pending.buckets():
            while names and len(accept.operations) < OPERATIONS_MAX:
                instance = self._instances[next(iter(names))]
                is_suspect = instance.name in self._suspects
                taken = self._fit(instance, offer, free)
                if taken is None or (is_suspect and accept.operations):
                    break
                free -= taken
                self._add(accept, instance, taken)
                if is_suspect or "cpus" not in free.scalars:
                    return
        while len(accept.operations) < OPERATIONS_MAX and (name := self.backlog.take(offer, free)):
            if (taken := self._fit(self._instances[name], offer, free)) is None:
                return
            free -= taken
            self._add(accept, self._instances[name], taken)

    def _fit(self, instance: Instance, offer: Offer, free: Resources) -> Resources | None:
        if self._pending.role_of(instance) != offer.role:
            return None
        if instance.home is not None:
            spec = self._instances.spec_of(instance.spec_id)
            offered = {each.id for each in offer.volumes}
            if not offered.issuperset(launching.volume_ids(instance.home, spec)):
                return None
        need = self._pending.need_of(instance)
        return need.take(free) if is_admitted(need.constraints, offer.agent_id, offer) else None

    def _add(self, accept: _Accept, instance: Instance, taken: Resources) -> None:
        spec = self._instances.spec_of(instance.spec_id)
        launch, home = launching.plan_launch(self._term, instance, spec, accept.offer, taken)
        if home is not None and instance.home is None:
            # Reservations go first, while the offer's unreserved disk is still whole.
            accept.operations[:0] = launching.create_volumes(home, spec)
        accept.launches[launch.task_ids[0]] = instance.name
        self._in_flight.add(launch.task_ids[0])
        launched = replace(instance, launch=launch, home=home)
        for index, task in enumerate(launching.describe_tasks(spec, launch, home)):
            accept.operations.append(LaunchTask(self._prepare(launched, index, task)))
        self._instances.begin_launch(instance.name, launch, home)

    def _send(self, accept: _Accept) -> None:
        self._unsent -= 1
        try:
            call = self._driver.accept(
                [accept.offer], refuse_s=NO_FILTER_S, operations=accept.operations
            )
        except Overloaded as error:
            self._undo(accept, "OVERLOADED", str(error))
        else:
            self._accepts[call] = accept
        self.request_soon()  # The masters subtract each launch from the request.

    def _undo(self, accept: _Accept, reason: str, text: str) -> None:
        is_invalid = reason.startswith(INVALID_PREFIXES)
        for instance in self._settle(accept):
            if is_invalid and len(accept.launches) == 1:
                self._suspects.discard(instance.name)
                self._instances.reject_launch(instance.name, f"{text} ({reason})")
                continue
            if is_invalid:
                self._suspects.add(instance.name)
            self._instances.undo_launch(instance.name)
        self.request_soon()

    def _settle(self, accept: _Accept) -> list[Instance]:
        """Return the accept's instances that still have the same launch."""
        self._in_flight.difference_update(accept.launches)
        return list(filter(None, map(self._instances.of_task, accept.launches)))
