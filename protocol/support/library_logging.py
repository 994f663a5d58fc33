"""Where the log lines go of what others use as a library.

They go through structlog once the program has configured it, as ours do. Any other program has them
in the standard library's log as `quorate`: warnings on stderr, unless it wants more or less.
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
            # The default prints local variables, secrets among them.
            exception_formatter=structlog.dev.plain_traceback,
        ),
    ],
    wrapper_class=structlog.stdlib.BoundLogger,
)


class _Log:
    """A structlog logger that never begins to print by itself, as one does by default."""

    def __init__(self) -> None:
        self._configured = structlog.get_logger()

    def __getattr__(self, method: str) -> Any:
        return getattr(self._configured if structlog.is_configured() else _PLAIN, method)


log = _Log()
