"""Services and stateful sets as rows of the workload list."""

from collections.abc import Iterator
from functools import partial

from schedulers.sdk.http.workloads import Entry
from schedulers.sdk.workloads import Workload, last_failed_task, task_ids_of
from schedulers.services.api.status_json import service_summary
from schedulers.services.records import Service
from schedulers.services.scheduler import ServicesScheduler
from schedulers.services.stateful.records import StatefulSet
from schedulers.services.stateful.status import set_status


def list_entries(scheduler: ServicesScheduler) -> Iterator[Entry]:
    """Yield the services and the stateful sets. An ID's leading slash is optional."""
    for name, service in sorted(scheduler.catalog.services.items()):
        role, describe = scheduler.catalog.role_of(service), partial(_service, scheduler, service)
        yield Entry("service", name, role, describe, name.removeprefix("/"))
    for stateful in sorted(scheduler.stateful.records.values(), key=lambda each: each.id):
        role, describe = scheduler.stateful.role_of(stateful), partial(_set, scheduler, stateful)
        yield Entry("stateful", stateful.id, role, describe, stateful.id.removeprefix("/"))


def _service(scheduler: ServicesScheduler, service: Service, is_named: bool) -> Workload:
    summary, group = service_summary(scheduler, service), scheduler.instances.in_group(service.id)
    failure = scheduler.failures.get(service.id)
    return Workload(
        kind="service",
        name=service.id,
        role=summary["role"],
        state=summary["state"],
        running=summary["available"],
        wanted=summary["instances"],
        restarts=sum(each.failures for each in group),
        reason=summary["reason"],
        task_ids=task_ids_of(group) if is_named else (),
        failed_task_id=failure.task_id if failure else "",
    )


def _set(scheduler: ServicesScheduler, stateful: StatefulSet, is_named: bool) -> Workload:
    status = set_status(scheduler.stateful, stateful)
    group = scheduler.instances.in_group(stateful.group)
    return Workload(
        kind="stateful",
        name=stateful.id,
        role=status["role"],
        state=status["state"],
        running=status["ready"],
        wanted=status["instances"],
        restarts=sum(each.failures for each in group),
        reason=status["reason"],
        task_ids=task_ids_of(group) if is_named else (),
        failed_task_id=last_failed_task(group),
    )
