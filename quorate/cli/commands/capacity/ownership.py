"""Decide which workload of a history belongs to each service of a scheduler."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress

from observability.capacity.workloads import Workload
from protocol.messages.operator import ListFrameworks, ListTasks
from protocol.messages.values import Label
from protocol.security.delegation import KIND_LABEL
from protocol.support.text import escape
from quorate.cli.client import fetch_list, run
from quorate.cli.commands.frameworks.client import ApiError, SchedulerClient
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.cli.target import CommandError, Target

REMEDY = "add the columns scheduler and role to the file"


def match_services(
    workloads: Iterable[Workload],
    scheduler: str,
    roles: Mapping[str, str],
    list_cluster: Callable[[], set[Workload]],
) -> dict[str, Workload]:
    """Return the workload of each app (`/ID`) and pod container (`/ID:CONTAINER`) that has one.

    `roles` holds the role of each of the scheduler's services. A file may leave out the scheduler,
    the role and the leading slash, as long as no other workload of the cluster fits as well.
    Raises: CommandError if a name is ambiguous.
    """
    candidates: dict[Workload, list[Workload]] = defaultdict(list)
    for each in dict.fromkeys(workloads):
        name = f"/{each.name.removeprefix('/')}"
        if (role := roles.get(name.partition(":")[0])) is not None:
            service = Workload(scheduler, role, name)
            if _may_mean(each._replace(name=name), service):
                candidates[service].append(each)
    chosen = {}
    for service, found in candidates.items():
        first, *others = [each for each in found if each.name == service.name] or found
        if others:
            text = f"{first} and {others[0]} could both be the service {service}; {REMEDY}"
            raise CommandError(escape(f"{text}, and fill them in on every row"))
        chosen[service] = first
    vague = {service: each for service, each in chosen.items() if not each.scheduler}
    for other in sorted(list_cluster()) if vague else ():
        for service, each in vague.items():
            if other.scheduler != scheduler and _may_mean(each, other):
                text = f"{each} could be the service {service} or the workload {other}; {REMEDY}"
                raise CommandError(escape(text))
    return {service.name: each for service, each in chosen.items()}


def list_workloads(target: Target) -> set[Workload]:
    """Return the workloads of all tasks that the masters remember, and all scheduled jobs.

    Raises: CommandError, Unavailable.
    """
    tasks = run(fetch_list(target, ListTasks(all=True)))
    found = {Workload(each.framework_name, each.role, each.description.name) for each in tasks}
    for view in run(fetch_list(target, ListFrameworks())):
        if view.state == "connected" and Label(KIND_LABEL, "cron") in view.labels:
            masters = ",".join(target.masters)
            cron = SchedulerTarget(
                "cron", view.name, "", masters, target.credentials, target.is_insecure
            )
            with suppress(ApiError):  # The caller may lack the permission to view its jobs.
                jobs = SchedulerClient(cron).get("/v1/scheduler/jobs")
                found |= {Workload(view.name, each.get("role", ""), each["name"]) for each in jobs}
    return found


def _may_mean(given: Workload, actual: Workload) -> bool:
    """Return whether the two agree in every part that both of them state."""
    return all(
        one == other or not (one and other) for one, other in zip(given, actual, strict=True)
    )
