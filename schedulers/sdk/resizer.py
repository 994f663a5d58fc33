"""Change the CPUs and the memory of running instances in place."""

from collections.abc import Callable, Iterator, Sequence
from functools import partial

from msgspec.structs import replace

from protocol.errors import Overloaded
from protocol.messages.framework import Offer
from protocol.messages.values import Constraint, TaskStatus
from protocol.resources import Resources
from schedulers.driver import Driver
from schedulers.sdk.context import Term
from schedulers.sdk.instance import Instance
from schedulers.sdk.instances import Instances
from schedulers.sdk.placement import Need
from schedulers.sdk.specs import Record

RESIZABLE = ("cpus", "mem")
RETRY_S = 2.0
LEAST = Resources(dict.fromkeys(RESIZABLE, 1))  # The masters refuse a request that lacks either.


class Resize(Record, frozen=True):
    """The stored sizes of one task."""

    wanted: Resources
    granted: Resources  # The size that the masters accepted last.
    before: Resources  # The size before that, which the task keeps if its agent refuses.
    is_settled: bool = False  # No call has an unknown outcome, and `granted` is `wanted`.
    refusals: int = 0  # The number of the latest resize that the agent refused.


class Resizer:
    """Resizes the first task of an instance's current launch. A new launch has its spec's size.

    A resize is repeated until it succeeds. If the agent has no room, the missing amount is
    requested from the masters, so a role that may preempt gets room as it does for a launch.
    """

    def __init__(self, term: Term, instances: Instances) -> None:
        self.driver: Driver | None = None
        self.on_change: Callable[[], None] = lambda: None
        self._term, self._instances = term, instances
        self._resizes = term.store.table("sdk.resizes", Resize)  # by task id
        self._calls: dict[int, tuple[str, Resources]] = {}
        self._reasons: dict[str, str] = {}
        self._blocked: set[str] = set()  # tasks whose agents have no room
        instances.listeners.append(self._instance_changed)

    def resize(self, name: str, resources: Resources) -> None:
        """Give a launched instance these `cpus` and `mem`. Repeating a call changes nothing.

        Raises: ValueError if the instance is not launched, or unless exactly those two are given.
        """
        launch = self._instances[name].launch
        if launch is None:
            raise ValueError(f"{name} is not launched; declare it with another spec instead")
        if resources != _resizable(resources) or len(resources.scalars) != len(RESIZABLE):
            raise ValueError("a resize needs both cpus and mem, and no other resource")
        task_id, size = launch.task_ids[0], self.size_of(name)
        known = self._resizes.get(task_id) or Resize(size, size, size, is_settled=True)
        if known.wanted != resources:
            self._resizes[task_id] = replace(known, wanted=resources, is_settled=False)
            self._unblock(task_id)
            self._term.store.after_commit(partial(self._send, task_id))

    def size_of(self, name: str) -> Resources:
        """Return the `cpus` and `mem` that the instance has."""
        instance = self._instances[name]
        if instance.launch and (known := self._resizes.get(instance.launch.task_ids[0])):
            return known.granted
        return _resizable(self._instances.spec_of(instance.spec_id).tasks[0].resources)

    def why_pending(self, name: str) -> str:
        """Return why the latest attempt to resize the instance failed, or ""."""
        launch = self._instances[name].launch
        return self._reasons.get(launch.task_ids[0], "") if launch else ""

    def needs(self) -> Iterator[tuple[str, Need]]:
        """Internal: yield the role and the missing amount of each blocked resize."""
        for task_id in sorted(self._blocked):
            instance, known = self._instances.of_task(task_id), self._resizes[task_id]
            assert instance is not None
            assert instance.launch is not None
            role = self._instances.role_of(instance.spec_id)
            here = Constraint("agent", (instance.launch.agent_id,))
            if missing := known.wanted - (known.wanted & known.granted):
                yield role, Need(missing + (LEAST - (LEAST & missing)), 0, (here,))

    def subscribed(self) -> None:
        """Internal: repeat the resizes whose outcome is not known."""
        self._calls.clear()
        for task_id in self._resizes:
            self._send(task_id)

    def offered(self, offers: Sequence[Offer]) -> None:
        """Internal: retry while the offers are open. A resize takes its resources from them."""
        agents = {offer.agent_id for offer in offers}
        for task_id in sorted(self._blocked):
            instance = self._instances.of_task(task_id)
            if instance and instance.launch and instance.launch.agent_id in agents:
                self._send(task_id)

    def done(self, call: int) -> None:
        """Internal: handle the success of a call."""
        task_id, granted = self._calls.pop(call, ("", Resources()))
        if known := self._resizes.get(task_id):
            before = known.before if granted == known.granted else known.granted
            is_settled = granted == known.wanted
            self._resizes[task_id] = replace(
                known, granted=granted, before=before, is_settled=is_settled
            )
            self._unblock(task_id)
            self._send(task_id)

    def refused(self, call: int, reason: str, text: str) -> bool:
        """Internal: handle a call that had no effect, and return whether it was a resize."""
        if call not in self._calls:
            return False
        task_id, _ = self._calls.pop(call)
        if task_id in self._resizes:
            if reason == "OVER_CLAIMED" and task_id not in self._blocked:
                self._blocked.add(task_id)
                self.on_change()
            self._retry(task_id, text)
        return True

    def updated(self, status: TaskStatus) -> None:
        """Internal: undo a resize that the agent refused because the memory is in use."""
        known = self._resizes.get(status.task_id)
        if known and status.resize_refused and status.resize > known.refusals:
            self._resizes[status.task_id] = replace(
                known, granted=known.before, is_settled=False, refusals=status.resize
            )
            self._retry(status.task_id, status.message)

    def _send(self, task_id: str) -> None:
        known = self._resizes.get(task_id)
        if known is None or known.is_settled or not (self.driver and self.driver.is_subscribed):
            return
        if all(task_id != each for each, _ in self._calls.values()):
            try:
                self._calls[self.driver.resize(task_id, known.wanted)] = (task_id, known.wanted)
            except Overloaded as error:
                self._retry(task_id, str(error))

    def _retry(self, task_id: str, reason: str) -> None:
        self._reasons[task_id] = reason
        again = partial(self._send, task_id)
        self._term.timers.set(("sdk.resize", task_id), self._term.now() + RETRY_S, again)

    def _unblock(self, task_id: str) -> None:
        self._reasons.pop(task_id, None)
        if task_id in self._blocked:
            self._blocked.remove(task_id)
            self.on_change()

    def _instance_changed(self, before: Instance | None, after: Instance | None) -> None:
        task_id = before.launch.task_ids[0] if before and before.launch else ""
        if task_id in self._resizes and self._instances.of_task(task_id) is None:
            del self._resizes[task_id]
            self._unblock(task_id)


def _resizable(resources: Resources) -> Resources:
    return Resources({name: each for name, each in resources.scalars.items() if name in RESIZABLE})
