"""The Prometheus samples of a leading services scheduler."""

from collections.abc import Iterator

from observability.metrics import schedulers as families
from schedulers.services.scheduler import ServicesScheduler


def samples(scheduler: ServicesScheduler) -> Iterator[families.Sample]:
    """Yield the samples. Counters start at zero with each term as leader."""
    for service_id, service in scheduler.catalog.services.items():
        labels = (scheduler.catalog.role_of(service), service_id)
        group = scheduler.instances.in_group(service_id)
        counts = {
            "wanted": service.definition.instances,
            "available": sum(each.is_available for each in group),
            "waiting": sum(each.goal == "run" and each.launch is None for each in group),
        }
        for state, count in counts.items():
            yield families.INSTANCES, (*labels, state), count
        yield families.FAILURES, labels, scheduler.failure_counts[service_id]
    for set_id, stateful in scheduler.stateful.records.items():
        labels, states = (
            (scheduler.stateful.role_of(stateful), set_id),
            scheduler.stateful.states(stateful),
        )
        active = states[: stateful.definition.instances]
        yield families.INSTANCES, (*labels, "wanted"), len(active)
        yield families.INSTANCES, (*labels, "available"), sum(each.is_available for each in active)
        yield families.INSTANCES, (*labels, "waiting"), sum(not each.has_task for each in active)
    yield families.DEPLOYMENTS, (), len(scheduler.deployments.running)
    for outcome in ("succeeded", "failed", "canceled"):
        yield families.ENDED_DEPLOYMENTS, (outcome,), scheduler.outcome_counts[outcome]
