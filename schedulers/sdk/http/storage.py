"""The route that every scheduler has for the use of its store. `quorate doctor` reads it."""

from typing import Any

from starlette.requests import Request

from protocol.model.scheduler_labels import STORAGE_PATH
from schedulers.sdk.http.caller import Caller
from schedulers.sdk.http.routes import Route
from schedulers.sdk.scheduler import DeclarativeScheduler


def describe_storage(scheduler: DeclarativeScheduler, request: Request) -> dict[str, Any]:
    """Return the use and the limit of the whole store, and of each role that the caller sees."""
    caller: Caller = request.state.caller
    store, room = scheduler.store, scheduler.store.room
    return {
        "used_bytes": room.used_bytes,
        "capacity_bytes": room.capacity_bytes,
        "is_full": room.is_full,
        "remedy": room.remedy,
        "lost_roles": [
            role
            for role in sorted(set(scheduler.roles_in_use()))
            if not scheduler.term.roles.serves(role) and caller.may("view", role)
        ],
        "roles": [
            {"role": role, "used_bytes": room.use_of(role), "limit_bytes": room.limit_bytes(role)}
            for role in sorted({*scheduler.term.framework.roles, *store.roles})
            if caller.may("view", role)
        ],
    }


STORAGE_ROUTE = Route("GET", STORAGE_PATH, describe_storage, checks_access=True)
