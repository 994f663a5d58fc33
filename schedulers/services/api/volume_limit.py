"""The parameter `maxDeletedVolumes`, with which a client asks its user before data is deleted."""

from collections.abc import Mapping

from protocol.support.text import count_of
from schedulers.sdk.http import HttpError, Request
from schedulers.services.records import Service
from schedulers.services.scheduler import ServicesScheduler

PARAMETER = "maxDeletedVolumes"
NAMED_MAX = 10  # services in the message; `deletedVolumes` lists all


def check_volume_limit(
    scheduler: ServicesScheduler, request: Request, services: Mapping[str, Service | None]
) -> None:
    """Raises: HttpError if deploying these records deletes more volumes than the request allows."""
    if (text := request.query_params.get(PARAMETER)) is None:
        return
    if not (text.isascii() and text.isdigit() and len(text) < 10):
        raise HttpError(400, f"the parameter {PARAMETER} must be a whole number, not {text[:40]!r}")
    deleted = scheduler.deployments.deleted_volumes(services)
    if (total := sum(deleted.values())) > int(text):
        names = ", ".join(list(deleted)[:NAMED_MAX]) + (", …" if len(deleted) > NAMED_MAX else "")
        message = (
            f"the change would delete {count_of(total, 'volume')} of {names}, with all data; "
            f"confirm it with {PARAMETER}={total}"
        )
        raise HttpError(409, message, extra={"deletedVolumes": deleted})
