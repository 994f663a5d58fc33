"""The logger for code that other programs use as a library.

If the program has configured structlog, as Quorate's daemons do, log lines go there. Otherwise they
go to the standard library's logger `quorate`, which by default prints warnings to stderr.

Importing structlog takes a fifth of a short command's time, so it waits for the first log line.
"""

import logging
import sys
from functools import cache
from typing import Any

LEVELS = {
    "debug": logging.DEBUG,
    "info": logging.INFO,
    "warning": logging.WARNING,
    "error": logging.ERROR,
    "exception": logging.ERROR,
}
_STANDARD = logging.getLogger("quorate")


def silence_logging() -> None:
    """Suppress the connection layer's log lines, so that only a command's own output appears."""
    if structlog := sys.modules.get("structlog"):
        structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.CRITICAL))
    else:
        _STANDARD.setLevel(logging.CRITICAL)


@cache
def _plain_logger() -> Any:
    import structlog

    renderer = structlog.dev.ConsoleRenderer(
        colors=False,
        pad_event_to=0,
        # The default formatter prints local variables, which may include secrets.
        exception_formatter=structlog.dev.plain_traceback,
    )
    return structlog.wrap_logger(
        _STANDARD,
        processors=[structlog.stdlib.filter_by_level, renderer],
        wrapper_class=structlog.stdlib.BoundLogger,
    )


@cache
def _configured_logger() -> Any:
    import structlog

    return structlog.get_logger()


def _discard(*_arguments: object, **_fields: object) -> None:
    """Drop a log line that is below the logger's level."""


class _Log:
    """A proxy for structlog that avoids its default of printing to stdout when unconfigured."""

    def __getattr__(self, method: str) -> Any:
        structlog = sys.modules.get("structlog")
        if structlog and structlog.is_configured():
            return getattr(_configured_logger(), method)
        if method in LEVELS and not _STANDARD.isEnabledFor(LEVELS[method]):
            return _discard
        return getattr(_plain_logger(), method)


log = _Log()
