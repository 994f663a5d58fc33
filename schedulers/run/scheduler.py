"""The scheduler of `quorate run`: it places a job's instances and tracks them to their end."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import islice
from typing import TYPE_CHECKING, Protocol

from protocol.messages.framework import Offer
from protocol.messages.values import TaskReason, TaskState, TaskStatus
from protocol.model.access import DENIED
from protocol.model.task import is_ended
from schedulers.driver import Driver, Scheduler
from schedulers.matching import Demand, explain_shortage, match_offers, want_all
from schedulers.refusals import is_transient
from schedulers.run.job import Job

if TYPE_CHECKING:  # Only durable jobs need this import, which slows start-up.
    from schedulers.run.run_journal import RunJournal

REFUSE_S = 5.0  # An offer that is too small now may be large enough after this time.
REFUSE_LEFT_S = 3600.0  # The decline filter once all instances are placed.
DEPOSED = frozenset({"REPLACED", "FENCED"})
TASKS_PER_CALL_MAX = 1000  # The masters' limit on the tasks in one call.
SIGKILL = 9
REMEDIES = {"SECRET_NEEDED": "; pass --credentials FILE"}


class Listener(Protocol):
    """Receives the events that are shown to the user or that end the job."""

    def launched(self) -> None:
        """The masters have accepted every instance."""

    def changed(self, status: TaskStatus, address: str) -> None:
        """A task has a new status. `address` is the address of its agent."""

    def ended(self) -> None:
        """All launched instances have ended, and no more will be launched."""

    def aborted(self, text: str) -> None:
        """The masters have rejected the job permanently."""

    def deposed(self) -> None:
        """Another replica has taken over the job."""


def exit_status_of(status: TaskStatus) -> int:
    """Return a shell-style status: the exit code, 128 plus the signal, or 1 for a lost task."""
    if status.state == TaskState.FINISHED or status.reason == TaskReason.GROUP_ENDED:
        return 0  # The task that ended the group determines the group's status.
    if status.reason == TaskReason.MEMORY_LIMIT and not status.exit_code:
        return 128 + SIGKILL
    if status.signal:
        return 128 + status.signal
    if status.state == TaskState.FAILED and status.exit_code:
        return status.exit_code & 0xFF or 1
    return 1


class JobScheduler(Scheduler):
    """Tracks whether each instance is waiting, being launched, running or ended."""

    def __init__(self, job: Job, listener: Listener, journal: RunJournal | None = None) -> None:
        """If `journal` holds a durable job's progress, resume from it."""
        self.waiting: dict[str, Demand] = dict(job.demands)
        self.newest: dict[str, TaskStatus] = {}
        self.exit_status = 0  # The first non-zero status.
        self._job = job
        self.is_denied = False  # Whether the access rules have refused the job.
        self._listener = listener
        self._started: dict[str, None] = {}  # Tasks that were accepted or have a status.
        # Instances by the number of their accept call.
        self._launching: dict[int, tuple[str, ...]] = {}
        self._seen: dict[tuple[str, str], Offer] = {}  # The latest offer per agent and role.
        self._addresses: dict[str, str] = {}
        self._is_killing = False
        self._is_launched = False
        self._journal = journal
        # Instances that an earlier replica may have launched, keyed by their first task.
        self._doubtful: dict[str, str] = {}
        if journal is not None and journal.is_resumed:
            begun = dict.fromkeys(map(job.instance_of, journal.state.ends))
            for instance in begun:
                self._start(instance)
            self._doubtful = {job.tasks_of(e)[0]: e for e in self.waiting if e not in begun}
            self.waiting.clear()

    @property
    def live(self) -> list[str]:
        """The launched tasks that are not known to have ended."""
        return [task for task in self._started if not self._has_ended(task)]

    @property
    def is_launched(self) -> bool:
        """Whether the masters have accepted every instance."""
        return self._is_launched

    def explain_waiting(self) -> str:
        """Explain why waiting instances are not placed. Return "" if none lacks resources."""
        offers = tuple(self._seen.values())
        unserved = match_offers(offers, tuple(self.waiting.values())).unserved
        return explain_shortage(offers, unserved[0]) if unserved else ""

    def kill_all(self, driver: Driver) -> None:
        """Stop launching and kill all running tasks."""
        self._is_killing = True
        self.waiting.clear()
        doubtful = [task for each in self._doubtful.values() for task in self._job.tasks_of(each)]
        _kill(driver, [*self.live, *doubtful])
        self._check_end()

    def subscribed(self, driver: Driver, tasks: Sequence[TaskStatus]) -> None:
        if self._journal is not None:
            self._journal.register(driver.framework_id)
            for status in self._journal.state.ends.values():
                self._record_status(status)
        for status in tasks:
            self._record_status(status)
        doubtful = list(self._doubtful)
        for start in range(0, len(doubtful), TASKS_PER_CALL_MAX):
            driver.reconcile(doubtful[start : start + TASKS_PER_CALL_MAX])
        self._request(driver)
        self._check_launched(driver)

    def offered(self, driver: Driver, offers: Sequence[Offer]) -> None:
        for offer in offers:
            self._seen[offer.agent_id, offer.role] = offer
            self._addresses[offer.agent_id] = offer.address
        if not self.waiting:
            driver.decline(offers, REFUSE_LEFT_S)
            return
        first = islice(self.waiting.values(), TASKS_PER_CALL_MAX // len(self._job.members))
        placements = match_offers(offers, tuple(first)).placements
        for offer in offers:
            placed = placements.get(offer.offer_id, ())
            if not placed:
                driver.decline([offer], REFUSE_S)
                continue
            launches = [task for each in placed for task in self._job.describe(each)]
            instances = tuple(each.demand.name for each in placed)
            self._launching[driver.accept([offer], launches)] = instances
            for instance in instances:
                del self.waiting[instance]

    def rescinded(self, driver: Driver, offers: Sequence[str]) -> None:
        self._seen = {
            key: offer for key, offer in self._seen.items() if offer.offer_id not in offers
        }

    def done(self, driver: Driver, call: int) -> None:
        instances = self._launching.pop(call, ())
        tasks = [task for each in instances for task in self._start(each)]
        if self._is_killing:
            _kill(driver, tasks)
        self._check_launched(driver)

    def refused(self, driver: Driver, call: int, reason: str, text: str) -> None:
        instances = self._launching.pop(call, ())
        if not instances:
            return
        self.waiting.update((each, self._job.demands[each]) for each in instances)
        if self._is_killing:
            self.waiting.clear()
            self._check_end()
        elif is_transient(reason):
            self._request(driver)
            driver.revive()
        else:
            self.is_denied = reason == DENIED
            self._listener.aborted(f"the masters refused the tasks: {text or reason} ({reason})")

    def updated(self, driver: Driver, status: TaskStatus) -> None:
        if status.task_id in self._doubtful:
            self._resolve(driver, status)
        self._record_status(status)
        is_end = bool(status.sequence) and is_ended(status.state)
        if self._journal is not None and is_end:
            driver.defer_acknowledgement(self._journal.end(status))

    def failed(self, driver: Driver, reason: str, text: str) -> None:
        if self._journal is not None and reason in DEPOSED:
            self._listener.deposed()
            return
        self.is_denied = reason == DENIED
        remedy = REMEDIES.get(reason, "")
        self._listener.aborted(f"{text or reason} ({reason}){remedy}")

    def _resolve(self, driver: Driver, status: TaskStatus) -> None:
        """Use a reconciled status to decide whether an earlier replica launched the instance."""
        instance = self._doubtful.pop(status.task_id)
        if status.state != TaskState.UNKNOWN:
            self._start(instance)
        elif not self._is_killing:
            self.waiting[instance] = self._job.demands[instance]
        if self._doubtful:
            return
        if self.waiting:
            self._request(driver)
            driver.revive()
        self._check_launched(driver)
        if status.state == TaskState.UNKNOWN:
            self._check_end()

    def _start(self, instance: str) -> list[str]:
        """Mark an instance as launched and return its task IDs."""
        tasks = list(self._job.tasks_of(instance))
        self._started.update(dict.fromkeys(tasks))
        return tasks

    def _request(self, driver: Driver) -> None:
        """Request offers that match the waiting instances.

        A request can state only the number of ports. A job that needs specific ports therefore
        sends no request and receives all offers.
        """
        needs_certain = any(each.resources.ranges for each in self.waiting.values())
        if not self._is_killing and not needs_certain:
            driver.request(want_all(self.waiting.values()))

    def _record_status(self, status: TaskStatus) -> None:
        before = self.newest.get(status.task_id)
        is_ours = status.task_id in self._job.tasks and status.state != TaskState.UNKNOWN
        if not is_ours or self._has_ended(status.task_id):
            return
        self._started[status.task_id] = None
        if is_ended(status.state) and not status.sequence:
            return  # A reconciled status lacks the reason. Wait for the full update.
        if before is not None and _is_same(before, status):
            return
        self.newest[status.task_id] = status
        if is_ended(status.state) and not self._job.tasks[status.task_id][0].is_expendable:
            self.exit_status = self.exit_status or exit_status_of(status)
        self._listener.changed(status, self._addresses.get(status.agent_id, ""))
        self._check_end()

    def _has_ended(self, task: str) -> bool:
        status = self.newest.get(task)
        return status is not None and is_ended(status.state)

    def _check_launched(self, driver: Driver) -> None:
        is_all = not self.waiting and not self._launching and not self._doubtful
        if is_all and not self._is_killing and not self._is_launched:
            self._is_launched = True
            driver.suppress()
            self._listener.launched()

    def _check_end(self) -> None:
        if not self.waiting and not self._launching and not self._doubtful and not self.live:
            self._listener.ended()


def _kill(driver: Driver, tasks: Sequence[str]) -> None:
    for start in range(0, len(tasks), TASKS_PER_CALL_MAX):
        driver.kill(tasks[start : start + TASKS_PER_CALL_MAX])


def _is_same(before: TaskStatus, status: TaskStatus) -> bool:
    """Return whether both statuses display identically. STARTING also displays its message."""
    shown = [(each.state, each.pid, each.health, each.readiness) for each in (before, status)]
    if shown[0] != shown[1]:
        return False
    return status.state != TaskState.STARTING or before.message == status.message
