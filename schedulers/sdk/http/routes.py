"""The routes of a scheduler's HTTP API."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Generic, TypeVar

from starlette.requests import Request

from schedulers.sdk.replica import Replica
from schedulers.sdk.scheduler import DeclarativeScheduler

S = TypeVar("S", bound=DeclarativeScheduler)


@dataclass(frozen=True, slots=True)
class Route(Generic[S]):
    """A route that the leader serves. A standby forwards its requests.

    `path` has Starlette's syntax, and the first matching route is used. The handler may be `async`.
    It returns a `Response`, None for a 204, or a value to encode as JSON, or it raises `HttpError`.
    `request.state.body` holds the body and `request.state.principal` the authenticated principal.

    Each part of the response is sent only after all changes made so far are durable. An `HttpError`
    undoes no change, so validate the whole request and call `store.require_room` first. After any
    other exception, the replica discards the changes since the last `await` by stepping down.

    A GET needs the permission `view` in all of the scheduler's roles. Another method needs `run`
    in them, and is audited. With `checks_access`, `view` in one role is enough, and the handler
    checks and audits the rest through `request.state.caller`.
    """

    method: str
    path: str
    handler: Callable[[S, Request], Any]
    checks_access: bool = False


@dataclass(frozen=True, slots=True)
class LocalRoute(Generic[S]):
    """A route that each replica serves itself. Its handler gets the replica."""

    method: str
    path: str
    handler: Callable[[Replica[S], Request], Any]
    checks_access: bool = False
