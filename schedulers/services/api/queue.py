"""The handlers of `/v2/queue`, which lists the services with instances that wait for a launch."""

import math

from schedulers.sdk import Instance
from schedulers.sdk.http import Request
from schedulers.services.api.app_json import definition_json
from schedulers.services.api.permissions import Access
from schedulers.services.api.requests import find_service
from schedulers.services.definitions.decoding import Json
from schedulers.services.records import Service, timestamp
from schedulers.services.scheduler import ServicesScheduler

# Marathon's reasons, by a part of the SDK's explanation. The first match counts.
REASONS = {
    "constraint": "UnfulfilledConstraint",
    "its volumes": "NoCorrespondingReservationFound",
    "quota": "UnfulfilledRole",
    "ports": "InsufficientPorts",
    "cpus:": "InsufficientCpus",
    "mem:": "InsufficientMemory",
    "disk:": "InsufficientDisk",
    "gpus:": "InsufficientGpus",
}


def list_queue(scheduler: ServicesScheduler, request: Request) -> Json:
    """List the waiting services, each with its delay and the reason why it is not placed."""
    access = Access(scheduler, request)
    queued = ((each, waiting_instances(scheduler, each.id)) for each in access.services())
    return {"queue": [_item(access, service, waiting) for service, waiting in queued if waiting]}


def reset_delay(scheduler: ServicesScheduler, request: Request) -> None:
    """End the back-off of a service's instances."""
    access, service = Access(scheduler, request), find_service(scheduler, request)
    access.require("run", service)
    access.caller.audit("run", access.role_of(service), f"reset the delay of {service.id}")
    for each in waiting_instances(scheduler, service.id):
        scheduler.instances.reset_backoff(each.name)


def waiting_instances(scheduler: ServicesScheduler, service_id: str) -> list[Instance]:
    """Return the instances that should run and have no launch, the next to be launched first."""
    group = scheduler.instances.in_group(service_id)
    waiting = (each for each in group if each.goal == "run" and each.launch is None)
    return sorted(waiting, key=lambda each: each.not_before)


def _item(access: Access, service: Service, waiting: list[Instance]) -> Json:
    scheduler = access.scheduler
    left_s = max(0, math.ceil(waiting[0].not_before - scheduler.now()))
    message = scheduler.instances.why_pending(waiting[0].name)
    # The scheduler asks only for offers that fit, so each agent stands for one declined offer.
    agents = len(scheduler.agents.hosts or ())
    reasons = [] if left_s else [reason for part, reason in REASONS.items() if part in message][:1]
    summary = [{"reason": each, "declined": agents, "processed": agents} for each in reasons]
    return {
        "app" if service.app else "pod": definition_json(access, service),
        "count": len(waiting),
        "since": timestamp(min(each.created_at for each in waiting)),
        "delay": {"timeLeftSeconds": left_s, "overdue": not left_s},
        "processedOffersSummary": {
            "processedOffersCount": agents * len(summary),
            "unusedOffersCount": agents * len(summary),
            "rejectSummaryLastOffers": summary,
            "rejectSummaryLaunchAttempt": summary,
        },
    }
