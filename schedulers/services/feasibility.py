"""Predict whether the cluster has room for a plan."""

from collections import Counter
from collections.abc import Iterator

from protocol.resources import format_amount
from schedulers.sdk import DeclarativeScheduler
from schedulers.services.errors import Invalid
from schedulers.services.planning import Plan, translate
from schedulers.services.translation.variables import describe_service


def find_obstacles(scheduler: DeclarativeScheduler, plan: Plan) -> Iterator[Invalid]:
    """Yield the reasons why the plan cannot finish on the agents that are active now."""
    actions = [action for step in plan.steps for action in step]
    leaving = [each.service_id for each in actions if each.kind == "stop"]
    growth: Counter[str] = Counter()
    is_blocked = False
    for action in actions:
        service_id, service = action.service_id, plan.services[action.service_id]
        placed = [each for each in scheduler.instances.in_group(service_id) if each.launch]
        for instance in placed:
            growth.subtract(scheduler.instances.spec_of(instance.spec_id).resources.scalars)
        if service is None:
            continue
        count = service.definition.instances
        blueprint = translate(service.definition, scheduler.term.framework.roles)
        spec = describe_service(blueprint.spec, service.definition, service.revision)
        is_growing = _is_growing(scheduler, service_id, action.kind, count)
        needed = count if is_growing else min(count, len(placed))
        growth.update({name: amount * needed for name, amount in spec.resources.scalars.items()})
        sets = scheduler.replica_sets
        if is_growing and (
            reason := sets.obstacle(service_id, spec, count, blueprint.policy, leaving)
        ):
            is_blocked = True
            reason = reason.replace("the minimum available fraction", "minimumHealthCapacity")
            yield Invalid("/instances", reason, service_id)
    hosts = scheduler.agents.hosts
    if is_blocked or hosts is None or len(actions) < 2:
        return
    for name, amount in growth.items():
        if amount > (free := sum(host.free.scalars.get(name, 0) for host in hosts)):
            needs, has = format_amount(name, amount), format_amount(name, free)
            yield Invalid(
                "/instances", f"together the services need {name}:{needs} more, and {has} is free"
            )


def _is_growing(scheduler: DeclarativeScheduler, service_id: str, kind: str, count: int) -> bool:
    """Return whether the action launches anything. Scaling down is never refused."""
    current = scheduler.replica_sets.get(service_id)
    return kind in ("start", "restart") or current is None or count > current.target.count
