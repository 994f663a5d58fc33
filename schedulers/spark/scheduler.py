"""The scheduler that keeps as many executors running as Spark's driver asks for."""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from protocol.messages.framework import Offer
from protocol.messages.values import TaskDescription, TaskState, TaskStatus
from protocol.resources import Resources
from schedulers import Driver, Scheduler, is_ended
from schedulers.ends import OWN_ENDS, classify_end, describe_end
from schedulers.matching import Demand, Placement, match_offers, want_all
from schedulers.refusals import is_transient
from schedulers.sdk import Backoff
from schedulers.spark.errors import SparkError
from schedulers.spark.messages import Loss, Registered, Release, Request, Start, Stop, Target
from schedulers.spark.tasks import (
    DRIVER_TASK,
    TaskOptions,
    describe_executor,
    executor_demand,
    executor_task_id,
)

START_FAILURES_MAX = 3  # In a row, while no executor is registered.
BACKOFF = Backoff(initial_s=1.0, max_s=30.0)
DEMANDS_MAX = 1000  # Spark asks for an executor for each pending task, which may be millions.


class ExecutorsFailed(SparkError):
    """Executors keep ending before they register. `status` is that of the last one."""

    def __init__(self, status: TaskStatus) -> None:
        super().__init__(
            f"{START_FAILURES_MAX} executors in a row failed to start; {status.task_id} on agent "
            f"{status.agent_id}: {describe_end(status)}"
        )
        self.status = status


@dataclass(slots=True)
class DriverTask:
    """The driver's task in cluster mode. `offer` and `resources` are set at its launch."""

    demand: Demand
    describe: Callable[[Resources], TaskDescription]
    statuses: asyncio.Queue[TaskStatus] = field(default_factory=asyncio.Queue)
    offer: Offer | None = None
    resources: Resources | None = None


@dataclass(slots=True)
class _Executor:
    number: str
    is_registered: bool = False


class SparkScheduler(Scheduler):
    """Pass the requests of Spark's driver to `handle`. `errors` receives the fatal errors."""

    def __init__(self, options: TaskOptions, driver_task: DriverTask | None = None) -> None:
        self.report_loss: Callable[[Loss], None] = lambda _: None
        self.has_subscribed = asyncio.Event()
        self.errors: asyncio.Queue[SparkError] = asyncio.Queue()
        self.driver_task = driver_task
        self._options = options
        self._start: Start | None = None
        self._target = 0
        self._executors: dict[str, _Executor] = {}  # By task ID, without the released ones.
        self._released: dict[str, str] = {}  # The executor numbers of tasks being killed.
        self._launches: dict[int, list[str]] = {}  # The tasks of each unconfirmed call.
        self._last_number = 0
        self._start_failures = 0
        self._backoff: asyncio.TimerHandle | None = None

    @property
    def blocking_demand(self) -> Demand | None:
        """The task without which the application makes no progress, if it is still unplaced."""
        return None if self._executors else next(iter(self._demands()), None)

    def handle(self, driver: Driver, request: Request) -> None:
        match request:
            case Start() | Stop():
                self._release(driver, list(self._executors))
                self._start = request if isinstance(request, Start) else None
                self._target = self._start_failures = 0
            case Target(executors):
                self._target = executors
            case Release(number):
                self._release(driver, [executor_task_id(number)])
            case Registered(number):
                if executor := self._executors.get(executor_task_id(number)):
                    executor.is_registered, self._start_failures = True, 0
                return
        self._request(driver)

    def subscribed(self, driver: Driver, tasks: Sequence[TaskStatus]) -> None:
        self.has_subscribed.set()
        self._request(driver)

    def offered(self, driver: Driver, offers: Sequence[Offer]) -> None:
        placements = match_offers(offers, self._demands()).placements
        for offer in offers:
            if tasks := [self._place(offer, each) for each in placements.get(offer.offer_id, ())]:
                self._launches[driver.accept([offer], tasks)] = [task.task_id for task in tasks]
            else:
                driver.decline([offer])
        if placements:
            self._request(driver)

    def done(self, driver: Driver, call: int) -> None:
        self._launches.pop(call, None)

    def refused(self, driver: Driver, call: int, reason: str, text: str) -> None:
        if (tasks := self._launches.pop(call, None)) is None:
            return
        if not is_transient(reason):
            self.errors.put_nowait(SparkError(f"the masters refused to launch {tasks[0]}: {text}"))
            return
        for task_id in tasks:
            self._executors.pop(task_id, None)
            self._released.pop(task_id, None)
        if self.driver_task and DRIVER_TASK in tasks:
            self.driver_task.offer = None
        self._request(driver)

    def updated(self, driver: Driver, status: TaskStatus) -> None:
        if self.driver_task and status.task_id == DRIVER_TASK:
            self.driver_task.statuses.put_nowait(status)
            return
        if status.state == TaskState.UNREACHABLE:
            driver.kill([status.task_id])  # Spark must not find it alive if its agent returns.
        elif not is_ended(status.state):
            return
        if (number := self._released.pop(status.task_id, None)) is not None:
            self.report_loss(Loss(number, 0, False, "the executor was released"))
        elif executor := self._executors.pop(status.task_id, None):
            is_own_failure = classify_end(status) in OWN_ENDS
            reason = describe_end(status)
            self.report_loss(Loss(executor.number, status.exit_code, is_own_failure, reason))
            if is_own_failure and not executor.is_registered:
                self._count_start_failure(driver, status)
            self._request(driver)

    def _count_start_failure(self, driver: Driver, status: TaskStatus) -> None:
        self._start_failures += 1
        has_capacity = any(each.is_registered for each in self._executors.values())
        if self._start_failures >= START_FAILURES_MAX and not has_capacity:
            self.errors.put_nowait(ExecutorsFailed(status))
        if self._backoff is None:
            delay_s = BACKOFF.delay_s(self._start_failures)
            self._backoff = asyncio.get_running_loop().call_later(delay_s, self._resume, driver)

    def _resume(self, driver: Driver) -> None:
        self._backoff = None
        self._request(driver)

    def _demands(self) -> list[Demand]:
        if self.driver_task and self.driver_task.offer is None:
            return [self.driver_task.demand]
        if self._start is None or self._backoff is not None:
            return []
        missing = min(self._target - len(self._executors), DEMANDS_MAX)
        return [executor_demand(self._start, self._options)] * missing

    def _request(self, driver: Driver) -> None:
        if driver.is_subscribed:
            demands = self._demands()
            driver.request(want_all(demands))
            if demands:
                driver.revive()

    def _place(self, offer: Offer, placement: Placement) -> TaskDescription:
        if self.driver_task and placement.demand is self.driver_task.demand:
            self.driver_task.offer, self.driver_task.resources = offer, placement.resources
            return self.driver_task.describe(placement.resources)
        assert self._start is not None
        self._last_number += 1
        number = str(self._last_number)
        self._executors[executor_task_id(number)] = _Executor(number)
        return describe_executor(number, self._start, placement.resources, self._options)

    def _release(self, driver: Driver, tasks: Sequence[str]) -> None:
        if known := [task_id for task_id in tasks if task_id in self._executors]:
            self._released.update((each, self._executors.pop(each).number) for each in known)
            driver.kill(known)
