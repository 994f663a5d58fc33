"""The logger for code that other programs use as a library.

If the program has configured structlog, as Quorate's daemons do, log lines go there. Otherwise they
go to the standard library's logger `quorate`, which by default prints warnings to stderr.
"""

import logging
from typing import Any

import structlog

_PLAIN = structlog.wrap_logger(
    logging.getLogger("quorate"),
    processors=[
        structlog.stdlib.filter_by_level,
        structlog.dev.ConsoleRenderer(
            colors=False,
            pad_event_to=0,
            # The default formatter prints local variables, which may include secrets.
            exception_formatter=structlog.dev.plain_traceback,
        ),
    ],
    wrapper_class=structlog.stdlib.BoundLogger,
)


class _Log:
    """A proxy for structlog that avoids its default of printing to stdout when unconfigured."""

    def __init__(self) -> None:
        self._configured = structlog.get_logger()

    def __getattr__(self, method: str) -> Any:
        return getattr(self._configured if structlog.is_configured() else _PLAIN, method)


log = _Log()
