"""The frameworks of a model cluster, which request resources and launch tasks in arrival order."""

from collections import Counter, deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import TypeAlias

from master.core.allocation.demand import WANTS_MAX
from master.core.allocation.regions import REGION
from master.core.frameworks.filters import check_patterns
from master.core.records import Task
from master.core.state import charge
from master.core.validation import OPERATIONS_MAX
from master.history.records import AgentRecord, AllocationSettings, TaskRecord
from protocol.constraints import is_admitted
from protocol.messages.framework import Offer, Want
from protocol.model.ids import FrameworkId
from protocol.model.quantities import listed_quantities
from quorate.planning.model import ModelCluster

Owner: TypeAlias = tuple[str, str]  # A recorded framework's id, and one of its roles.
Unit: TypeAlias = Sequence[TaskRecord]  # One task, or the tasks of a group, which start together.


@dataclass(slots=True)
class _Framework:
    id: FrameworkId
    queues: dict[Want, deque[Unit]] = field(default_factory=dict)  # Each key has the count 0.


class ModelSchedulers:
    """Stands in for the recorded frameworks, with one model framework for each of their roles."""

    def __init__(self, model: ModelCluster, tasks: Sequence[TaskRecord], remote: set[str]) -> None:
        """A framework that had a task on one of the `remote` agents is region-aware."""
        self._model = model
        self._unfinished = Counter(map(owner_of, tasks))
        self._region_aware = {each.framework_id for each in tasks if each.agent_id in remote}
        self._by_owner: dict[Owner, _Framework] = {}
        self._by_id: dict[FrameworkId, _Framework] = {}
        self._changed: dict[FrameworkId, None] = {}

    @property
    def waiting(self) -> list[Unit]:
        """The units that have been submitted and not launched."""
        queues = (queue for each in self._by_id.values() for queue in each.queues.values())
        return [unit for queue in queues for unit in queue]

    def place(self, record: TaskRecord) -> Task | None:
        """Put a running task on its recorded agent, or return None if that is impossible."""
        return self._model.place(self._framework_of(record).id, record)

    def submit(self, unit: Unit) -> None:
        """Queue a unit. The next `schedule` requests resources for it."""
        framework = self._framework_of(unit[0])
        want = Want(listed_quantities(amounts_of_unit(unit)), 0, unit[0].constraints)
        framework.queues.setdefault(want, deque()).append(unit)
        self._changed[framework.id] = None

    def finish(self, record: TaskRecord, task: Task) -> None:
        """End a task, and remove its framework if it has no further tasks."""
        self._model.end(task)
        owner = owner_of(record)
        self._unfinished[owner] -= 1
        if not self._unfinished[owner]:
            framework = self._by_id.pop(self._by_owner.pop(owner).id)
            self._model.remove(framework.id)

    def schedule(self) -> Iterator[tuple[TaskRecord, Task]]:
        """Send the changed requests and answer all offers. Yield the launched tasks."""
        while self._changed or self._model.offers:
            for framework_id, offer in self._model.take_offers():
                yield from self._launch(self._by_id[framework_id], offer)
            changed, self._changed = self._changed, {}
            for framework_id in changed:
                self._model.request(framework_id, _wants_of(self._by_id[framework_id]))

    def _framework_of(self, record: TaskRecord) -> _Framework:
        owner = owner_of(record)
        if owner not in self._by_owner:
            is_aware = record.framework_id in self._region_aware
            framework = _Framework(self._model.subscribe(record.role, is_region_aware=is_aware))
            self._by_owner[owner] = self._by_id[framework.id] = framework
        return self._by_owner[owner]

    def _launch(self, framework: _Framework, offer: Offer) -> Iterator[tuple[TaskRecord, Task]]:
        left, records = dict(offer.resources.quantities), list[TaskRecord]()
        for want, queue in list(framework.queues.items()):
            if not is_admitted(want.constraints, offer.agent_id, offer):
                continue
            while (
                queue
                and len(records) + len(queue[0]) <= OPERATIONS_MAX
                and all(left.get(each.name, 0) >= each.amount for each in want.amounts)
            ):
                records += queue.popleft()
                charge(left, {each.name: -each.amount for each in want.amounts})
            if not queue:
                del framework.queues[want]
        sizes = [each.resources.quantities for each in records]
        if records:
            self._changed[framework.id] = None
        return zip(records, self._model.accept(framework.id, offer, sizes), strict=True)


def remote_agents(agents: Sequence[AgentRecord], settings: AllocationSettings) -> set[str]:
    """Return the agents outside the masters' region."""
    return {
        agent.agent_id
        for agent in agents
        for each in agent.attributes
        if settings.region and each.name == REGION and each.value != settings.region
    }


def owner_of(record: TaskRecord) -> Owner:
    return record.framework_id, record.role


def units_of(tasks: Sequence[TaskRecord]) -> list[Unit]:
    """Gather the tasks of each group, and keep the order otherwise."""
    units: dict[int, list[TaskRecord]] = {}
    for task in tasks:
        units.setdefault(task.group or task.launch, []).append(task)
    return list(units.values())


def amounts_of_unit(unit: Unit) -> dict[str, int]:
    amounts: dict[str, int] = {}
    for task in unit:
        charge(amounts, task.resources.quantities)
    return amounts


def _wants_of(framework: _Framework) -> list[Want]:
    """Return the oldest wants that fit in one request."""
    wants: list[Want] = []
    for want, queue in framework.queues.items():
        if len(wants) == WANTS_MAX:
            break
        is_costly = any(each.pattern for each in want.constraints) and check_patterns(
            constraint for each in (*wants, want) for constraint in each.constraints
        )
        if not is_costly:
            wants.append(Want(want.amounts, len(queue), want.constraints))
    return wants
