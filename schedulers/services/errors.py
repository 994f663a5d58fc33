"""The reasons for which the services scheduler refuses a request. A refusal changes nothing."""

from collections.abc import Iterator
from contextlib import contextmanager

from schedulers.field_error import FieldError


class ServiceError(Exception):
    """A request was refused."""


class Invalid(ServiceError, FieldError):
    """A field is invalid or unsupported. `path` has Marathon's form: `/healthChecks(0)/path`."""

    def __init__(self, path: str, reason: str, service_id: str = "") -> None:
        FieldError.__init__(self, path or "/", reason)
        self.args = (f"{service_id}: {self}" if service_id else str(self),)
        self.path, self.reason, self.service_id = path or "/", reason, service_id
        self.all_problems: list[Invalid] = []  # of the same request, if they were searched for


class TooLarge(Invalid):
    """The request exceeds a limit that bounds the work, so it is not examined any further."""


class Missing(ServiceError):
    """An app, pod, group, task, version or deployment does not exist."""


class Conflict(ServiceError):
    """The request conflicts with the current state, or with the listed deployments."""

    def __init__(self, message: str, deployments: tuple[str, ...] = ()) -> None:
        super().__init__(message)
        self.deployments = deployments


@contextmanager
def located(prefix: str, service_id: str = "") -> Iterator[None]:
    """Put `prefix` before the path of an `Invalid` error, and name the service."""
    try:
        yield
    except Invalid as error:
        path = prefix + error.path.removesuffix("/")
        raise type(error)(path, error.reason, error.service_id or service_id) from None
