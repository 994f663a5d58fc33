"""Predict whether the cluster has room for a plan."""

from collections import Counter
from collections.abc import Hashable, Iterator

from msgspec.structs import replace

from protocol.resources import format_amount
from schedulers.sdk import DeclarativeScheduler
from schedulers.services.errors import Invalid
from schedulers.services.planning import Plan
from schedulers.services.records import Action

UNCHECKED = (
    "the scheduler cannot list the agents, so it did not check that the instances fit; "
    "its credentials need a principal with the operator role"
)


def find_obstacles(scheduler: DeclarativeScheduler, plan: Plan) -> Iterator[Invalid]:
    """Yield the reasons why the plan cannot finish on the agents that are active now."""
    hosts = scheduler.agents.obtainable
    actions = [action for step in plan.steps for action in step]
    if hosts is None:
        return
    obstacles = list(_single_obstacles(scheduler, plan, actions))
    yield from obstacles
    if obstacles or len(actions) < 2:
        return
    for name, amount in _growth(scheduler, plan, actions).items():
        if amount > (free := sum(host.free.scalars.get(name, 0) for host in hosts)):
            needs, has = format_amount(name, amount), format_amount(name, free)
            reason = f"together the services need {name}:{needs} more, and {has} is free"
            yield Invalid("/instances", reason)


def _single_obstacles(
    scheduler: DeclarativeScheduler, plan: Plan, actions: list[Action]
) -> Iterator[Invalid]:
    """Check each service by itself. New services with equal requirements share one check."""
    leaving = [each.service_id for each in actions if each.kind == "stop"]
    reasons: dict[Hashable, str] = {}
    for action in actions:
        name, service = action.service_id, plan.services[action.service_id]
        if service is None or not _is_growing(scheduler, action, service.definition.instances):
            continue
        blueprint, count = plan.blueprints[name], service.definition.instances
        spec = replace(blueprint.spec, version=service.revision)
        needs = (count, spec.resources, spec.ports, spec.volumes, spec.constraints, spec.rules)
        key = name if name in scheduler.replica_sets else needs
        if key not in reasons:
            reasons[key] = scheduler.replica_sets.obstacle(
                name, spec, count, blueprint.policy, leaving
            )
        if reasons[key]:
            reason = reasons[key].replace("the minimum available fraction", "minimumHealthCapacity")
            yield Invalid("/instances", reason, name)


def _growth(scheduler: DeclarativeScheduler, plan: Plan, actions: list[Action]) -> Counter[str]:
    """Return the amounts that the services hold after the plan, less those that they hold now."""
    growth: Counter[str] = Counter()
    for action in actions:
        name, instances = action.service_id, scheduler.instances
        placed = Counter(each.spec_id for each in instances.in_group(name) if each.launch)
        parts = [(instances.spec_of(spec_id), -count) for spec_id, count in placed.items()]
        if (service := plan.services[name]) is not None:
            count = service.definition.instances
            needed = count if _is_growing(scheduler, action, count) else min(count, placed.total())
            parts.append((plan.blueprints[name].spec, needed))
        for spec, count in parts:
            growth.update({kind: amount * count for kind, amount in spec.resources.scalars.items()})
    return growth


def _is_growing(scheduler: DeclarativeScheduler, action: Action, count: int) -> bool:
    """Return whether the action launches anything. Scaling down is never refused."""
    current = scheduler.replica_sets.get(action.service_id)
    return action.kind in ("start", "restart") or current is None or count > current.target.count
