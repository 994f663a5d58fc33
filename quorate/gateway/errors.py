"""Map the exceptions of a request's handler to HTTP statuses."""

import structlog

from protocol.errors import Denied, QuorateError
from protocol.model.access import DENIED
from quorate.cli.commands.log.remote_reader import Compacted
from quorate.cli.target import CommandError, RefusedError
from quorate.planning.errors import InvalidQuestion, PlanningError
from schedulers.sdk.http.errors import HttpError, unavailable

log = structlog.get_logger()


def to_http_error(error: Exception) -> HttpError:
    match error:
        case HttpError():
            return error
        case RefusedError():
            return HttpError(status_of(error.reason), str(error))
        case Denied():
            return HttpError(status_of(error.code), error.text or error.code)
        case PlanningError():
            return HttpError(400 if isinstance(error, InvalidQuestion) else 422, str(error))
        case Compacted():
            return unavailable("the log was compacted during the read; try again")
        case QuorateError() | CommandError():
            return unavailable(str(error), may_be_applied=True)
    log.error("a request failed", exc_info=error)
    return HttpError(500, "internal error; see the log of the master or agent")


def status_of(reason: str) -> int:
    if reason in (DENIED, "NOT_PERMITTED", "UNKNOWN_PRINCIPAL"):
        return 403
    return 404 if reason.startswith(("UNKNOWN_", "NO_SUCH_")) else 409
