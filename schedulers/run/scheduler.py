"""The deciding half of `quorate run`: places a job's instances and watches them end."""

from __future__ import annotations

from collections.abc import Awaitable, Sequence
from itertools import islice
from typing import TYPE_CHECKING, Protocol

from protocol.messages.framework import Offer
from protocol.messages.values import TaskReason, TaskState, TaskStatus
from protocol.model.task import is_ended
from schedulers.driver import Driver, Scheduler
from schedulers.matching import Demand, explain_shortage, match_offers, want_all
from schedulers.run.job import Job

if TYPE_CHECKING:  # it loads what only kept runs need
    from schedulers.run.run_journal import Logbook

REFUSE_S = 5.0  # resources that are too small now may have grown by then
REFUSE_LEFT_S = 3600.0  # nothing is wanted any more
# These leave the instance to be placed elsewhere; any other refusal would be repeated for ever.
PASSING = frozenset(
    {
        "UNKNOWN_OFFER",
        "OFFER_TAKEN",
        "LOST_OFFER",
        "OVERLOADED",
        "AGENT_NOT_LINKED",
        "UNKNOWN_AGENT",
        "INTERNAL",
    }
)
DEPOSED = frozenset({"REPLACED", "FENCED"})
ASKED_MAX = 1000  # tasks in one call, as masters allow
SIGKILL = 9
REMEDIES = {"SECRET_NEEDED": "; give --credentials FILE"}


class Listener(Protocol):
    """Hears of what a person wants to see or that ends the job."""

    def launched(self) -> None:
        """Every instance has been accepted."""

    def changed(self, status: TaskStatus, address: str) -> None:
        """An instance is in a new state; its agent's server is at `address`."""

    def ended(self) -> None:
        """Every instance has ended, or none will be started any more."""

    def given_up(self, text: str) -> None:
        """The masters will not have the job."""

    def deposed(self) -> None:
        """Another replica has taken the job over."""


def exit_status_of(status: TaskStatus) -> int:
    """Return what a shell would: the exit code, 128 and the signal, or 1 when lost."""
    if status.state == TaskState.FINISHED or status.reason == TaskReason.GROUP_ENDED:
        return 0  # how a group ended says the task that ended it
    if status.reason == TaskReason.MEMORY_LIMIT:
        return 128 + SIGKILL
    if status.signal:
        return 128 + status.signal
    if status.state == TaskState.FAILED and status.exit_code:
        return status.exit_code & 0xFF or 1
    return 1


class Launcher(Scheduler):
    """Owns which instances wait for an offer, wait for an answer, run, or have ended."""

    def __init__(self, job: Job, listener: Listener, logbook: Logbook | None = None) -> None:
        """With the logbook of a kept run, go on where the replica before us was."""
        self.waiting: dict[str, Demand] = dict(job.demands)
        self.newest: dict[str, TaskStatus] = {}
        self.exit_status = 0  # the first that is not 0
        self._job = job
        self._listener = listener
        self._started: dict[str, None] = {}  # accepted, or told of
        self._asked: dict[int, tuple[str, ...]] = {}  # instances by the accept that launches them
        self._seen: dict[tuple[str, str], Offer] = {}  # newest offer of each agent and role
        self._addresses: dict[str, str] = {}
        self._is_killing = False
        self._is_launched = False
        self._logbook = logbook
        self._doubtful: dict[str, str] = {}  # first task → instance that may have been launched
        if logbook is not None and logbook.is_resumed:
            begun = dict.fromkeys(map(job.instance_of, logbook.story.ends))
            for instance in begun:
                self._start(instance)
            self._doubtful = {job.tasks_of(e)[0]: e for e in self.waiting if e not in begun}
            self.waiting.clear()

    @property
    def live(self) -> list[str]:
        """Instances that were launched and have not ended, as far as known."""
        return [task for task in self._started if not self._has_ended(task)]

    @property
    def is_launched(self) -> bool:
        """Whether every instance has been accepted."""
        return self._is_launched

    def explain_waiting(self) -> str:
        """Say why instances that wait are not placed; empty when none waits for resources."""
        offers = tuple(self._seen.values())
        unserved = match_offers(offers, tuple(self.waiting.values())).unserved
        return explain_shortage(offers, unserved[0]) if unserved else ""

    def kill_all(self, driver: Driver) -> None:
        """Start nothing any more and end what runs."""
        self._is_killing = True
        self.waiting.clear()
        doubtful = [task for each in self._doubtful.values() for task in self._job.tasks_of(each)]
        _kill(driver, [*self.live, *doubtful])
        self._check_end()

    def subscribed(self, driver: Driver, tasks: Sequence[TaskStatus]) -> None:
        if self._logbook is not None:
            self._logbook.register(driver.framework_id)
            for status in self._logbook.story.ends.values():
                self._note(status)
        for status in tasks:
            self._note(status)
        doubtful = list(self._doubtful)
        for start in range(0, len(doubtful), ASKED_MAX):
            driver.reconcile(doubtful[start : start + ASKED_MAX])
        self._request(driver)
        self._check_launched(driver)

    def offered(self, driver: Driver, offers: Sequence[Offer]) -> None:
        for offer in offers:
            self._seen[offer.agent_id, offer.role] = offer
            self._addresses[offer.agent_id] = offer.address
        if not self.waiting:
            driver.decline(offers, REFUSE_LEFT_S)
            return
        first = islice(self.waiting.values(), ASKED_MAX // len(self._job.members))
        placements = match_offers(offers, tuple(first)).placements
        for offer in offers:
            placed = placements.get(offer.offer_id, ())
            if not placed:
                driver.decline([offer], REFUSE_S)
                continue
            launches = [task for each in placed for task in self._job.describe(each)]
            instances = tuple(each.demand.name for each in placed)
            self._asked[driver.accept([offer], launches)] = instances
            for instance in instances:
                del self.waiting[instance]

    def rescinded(self, driver: Driver, offers: Sequence[str]) -> None:
        self._seen = {
            key: offer for key, offer in self._seen.items() if offer.offer_id not in offers
        }

    def done(self, driver: Driver, call: int) -> None:
        instances = self._asked.pop(call, ())
        tasks = [task for each in instances for task in self._start(each)]
        if self._is_killing:
            _kill(driver, tasks)
        self._check_launched(driver)

    def refused(self, driver: Driver, call: int, reason: str, text: str) -> None:
        instances = self._asked.pop(call, ())
        if not instances:
            return
        self.waiting.update((each, self._job.demands[each]) for each in instances)
        if self._is_killing:
            self.waiting.clear()
            self._check_end()
        elif reason in PASSING:
            self._request(driver)
            driver.revive()
        else:
            self._listener.given_up(f"the masters refuse the tasks: {text or reason} ({reason})")

    def updated(self, driver: Driver, status: TaskStatus) -> Awaitable[None] | None:
        if status.task_id in self._doubtful:
            self._resolve(driver, status)
        self._note(status)
        is_end = bool(status.sequence) and is_ended(status.state)
        return self._logbook.end(status) if self._logbook is not None and is_end else None

    def failed(self, driver: Driver, reason: str, text: str) -> None:
        if self._logbook is not None and reason in DEPOSED:
            self._listener.deposed()
            return
        remedy = REMEDIES.get(reason, "")
        self._listener.given_up(f"{text or reason} ({reason}){remedy}")

    def _resolve(self, driver: Driver, status: TaskStatus) -> None:
        """Learn of an instance whether the replica before us has launched it."""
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
        """Know that an instance was launched; return its tasks."""
        tasks = list(self._job.tasks_of(instance))
        self._started.update(dict.fromkeys(tasks))
        return tasks

    def _request(self, driver: Driver) -> None:
        """Have offered what the instances need that wait, and nothing else.

        A request says how many ports, not which: who needs certain ones must see all that is free.
        """
        needs_certain = any(each.resources.ranges for each in self.waiting.values())
        if not self._is_killing and not needs_certain:
            driver.request(want_all(self.waiting.values()))

    def _note(self, status: TaskStatus) -> None:
        before = self.newest.get(status.task_id)
        is_ours = status.task_id in self._job.tasks and status.state != TaskState.UNKNOWN
        if not is_ours or self._has_ended(status.task_id):
            return
        self._started[status.task_id] = None
        if is_ended(status.state) and not status.sequence:
            return  # an answer, which does not say why; the update that does so comes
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
        is_all = not self.waiting and not self._asked and not self._doubtful
        if is_all and not self._is_killing and not self._is_launched:
            self._is_launched = True
            driver.suppress()
            self._listener.launched()

    def _check_end(self) -> None:
        if not self.waiting and not self._asked and not self._doubtful and not self.live:
            self._listener.ended()


def _kill(driver: Driver, tasks: Sequence[str]) -> None:
    for start in range(0, len(tasks), ASKED_MAX):
        driver.kill(tasks[start : start + ASKED_MAX])


def _is_same(before: TaskStatus, status: TaskStatus) -> bool:
    """Whether a person would see nothing new; while it starts, the message tells how far it is."""
    shown = [(each.state, each.pid, each.health, each.readiness) for each in (before, status)]
    if shown[0] != shown[1]:
        return False
    return status.state != TaskState.STARTING or before.message == status.message
