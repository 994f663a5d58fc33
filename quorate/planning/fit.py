"""How many more tasks of a shape fit: the real allocator fills a model of the cluster."""

from collections import Counter
from collections.abc import Sequence

from msgspec import Struct

from master.allocator.demand import Want
from master.core.allocation.demand import TASKS_MAX
from master.history.records import (
    AgentRecord,
    Availability,
    Placement,
    RoleRecord,
    TaskRecord,
)
from protocol.constraints import is_admitted
from protocol.messages import framework as wire
from protocol.model.ids import FrameworkId
from protocol.model.quantities import listed_quantities
from protocol.support.text import count_of
from quorate.planning.binding import ResourceFit, explain_binding, survey_supply
from quorate.planning.model import ModelCluster
from quorate.planning.scenario import Scenario
from quorate.planning.scheduler import (
    ModelSchedulers,
    Unit,
    amounts_of_unit,
    remote_agents,
    units_of,
)
from quorate.planning.shape import Shape


class Displaced(Struct, frozen=True):
    """The tasks of the removed agents. `immovable` ones need a volume or an agent that is gone."""

    tasks: int = 0
    placed: int = 0
    without_room: int = 0
    immovable: int = 0


class Fit(Struct, frozen=True):
    """`binding` is a resource, or agents, constraints, quota, guarantees, policy or displaced."""

    fits: int
    role: str
    binding: str
    resources: list[ResourceFit]
    displaced: Displaced
    reasons: list[str]


def fit(placement: Placement, shape: Shape, scenario: Scenario | None = None) -> Fit:
    """Return how many more tasks fit, after the scenario's displaced tasks have been placed.

    Raises: PlanningError if the scenario does not suit the cluster.
    """
    scenario = scenario or Scenario()
    agents = [each for each in placement.records if isinstance(each, AgentRecord)]
    tasks = [e for e in placement.records if isinstance(e, TaskRecord) and not e.is_revocable]
    scenario.check_without(agents)
    kept = [each for each in agents if not scenario.removes(each)] + scenario.new_agents(agents)
    model = ModelCluster(placement.settings, 1)
    _set_roles(model, placement, scenario)
    for agent in kept:
        model.set_agent(agent)
    schedulers = ModelSchedulers(model, tasks, remote_agents(agents, placement.settings))
    removed = {each.agent_id for each in agents if scenario.removes(each)}
    for task in tasks:
        if task.agent_id not in removed:
            schedulers.place(task)
    displaced = _displace(model, schedulers, [e for e in tasks if e.agent_id in removed], kept)

    framework_id = model.subscribe(shape.role, is_region_aware=shape.is_region_aware)
    supply = survey_supply(model, framework_id, shape)
    count = _fill(model, framework_id, shape)
    binding, reasons = explain_binding(model, supply, shape, count)
    if displaced.without_room:
        left = f"; the remaining resources would hold {count} of this shape" if count else ""
        reasons = [f"No task fits, because the displaced tasks need the room first{left}."]
        count, binding = 0, "displaced"
    reasons += scenario.describe(agents, (shape.role, *(each.role for each in tasks)))
    reasons += _describe_displaced(displaced, schedulers.waiting)
    if placement.waiting_tasks:
        reasons.append(
            f"Frameworks are already waiting to launch {count_of(placement.waiting_tasks, 'task')},"
            " which may take some of these resources."
        )
    return Fit(count, shape.role, binding, supply.by_resource(), displaced, reasons)


def _set_roles(model: ModelCluster, placement: Placement, scenario: Scenario) -> None:
    roles = {role: RoleRecord(role) for role in scenario.roles}
    roles |= {each.role: each for each in placement.records if isinstance(each, RoleRecord)}
    changed = [scenario.change_role(each) for each in roles.values()]
    model.check_quotas(changed)
    for record in changed:
        model.set_role(record)


def _displace(
    model: ModelCluster,
    schedulers: ModelSchedulers,
    tasks: Sequence[TaskRecord],
    agents: Sequence[AgentRecord],
) -> Displaced:
    """Request resources for the tasks, largest first, and launch them where they are offered."""
    active = [each for each in agents if each.availability is Availability.ACTIVE]
    is_placeable = {
        constraints: not constraints or any(is_admitted(constraints, e.agent_id, e) for e in active)
        for constraints in {task.constraints for task in tasks}
    }
    capacity, immovable = model.state.capacity, 0

    def share_of(unit: Unit) -> float:
        amounts = amounts_of_unit(unit)
        return max(amount / capacity.get(name, 1) for name, amount in amounts.items())

    for unit in sorted(units_of(tasks), key=share_of, reverse=True):
        if any(each.has_volumes for each in unit) or not is_placeable[unit[0].constraints]:
            immovable += len(unit)
        else:
            schedulers.submit(unit)
    placed = len(list(schedulers.schedule()))
    while model.allocate():
        placed += len(list(schedulers.schedule()))
    for framework_id in list(model.state.soft.demands):
        model.request(framework_id, ())
    return Displaced(len(tasks), placed, len(tasks) - placed - immovable, immovable)


def _fill(model: ModelCluster, framework_id: FrameworkId, shape: Shape) -> int:
    """Request tasks until the allocator offers no more, and return their number.

    One launch stands for all the tasks that an offer holds, so the work depends only on the agents.
    """
    want = Want(shape.amounts, TASKS_MAX, shape.constraints)
    request = [wire.Want(listed_quantities(shape.amounts), TASKS_MAX, shape.constraints)]
    total, before = 0, -1
    while total > before:
        before = total
        model.request(framework_id, ())
        model.request(framework_id, request)  # A larger request also clears the decline filters.
        while model.offers or model.allocate():
            for _, offer in model.take_offers():
                count = want.fits(offer.resources.quantities)
                sizes = [{name: count * amount for name, amount in shape.amounts.items()}]
                model.accept(framework_id, offer, sizes if count else [])
                total += count
    return total


def _describe_displaced(displaced: Displaced, waiting: Sequence[Unit]) -> list[str]:
    texts = []
    if displaced.tasks:
        tasks = count_of(displaced.tasks, "displaced task")
        texts.append(f"The remaining agents have room for {displaced.placed} of {tasks}.")
    if waiting:
        roles = Counter(task.role for unit in waiting for task in unit)
        listed = ", ".join(f"{count} in {role}" for role, count in sorted(roles.items()))
        texts.append(f"These displaced tasks find no room: {listed}.")
    if displaced.immovable:
        texts.append(
            f"{count_of(displaced.immovable, 'displaced task')} cannot move, because of a "
            "persistent volume or constraints that no remaining agent meets."
        )
    return texts
