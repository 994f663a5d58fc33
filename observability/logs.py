"""Structured logs of a daemon: one line per event, for people (console) or machines (json)."""

from __future__ import annotations

import logging
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass

import structlog

AT_ONCE_MAX = 1000  # lines of one sentence: all tasks of a big machine end together
A_SECOND = 10  # then: a day of it takes some hundred megabytes
SENTENCES_MAX = 1000  # ours are constant; those of foreign libraries may be anything


@dataclass(slots=True)
class _Sentence:
    stamp_s: float
    free: float = AT_ONCE_MAX
    left_out: int = 0


class Dam:
    """Counts the lines of each sentence; the next that is logged says how many were not."""

    def __init__(self, clock_s: Callable[[], float] = time.monotonic) -> None:
        self._clock_s = clock_s
        self._sentences: dict[str, _Sentence] = {}

    def admit(self, text: str) -> int | None:
        """Return how many lines were left out before this one; None: so is this one."""
        now_s = self._clock_s()
        if text not in self._sentences and len(self._sentences) >= SENTENCES_MAX:
            self._sentences.clear()
        said = self._sentences.setdefault(text, _Sentence(now_s))
        said.free = min(AT_ONCE_MAX, said.free + (now_s - said.stamp_s) * A_SECOND)
        said.stamp_s = now_s
        if said.free < 1:
            said.left_out += 1
            return None
        said.free -= 1
        left_out, said.left_out = said.left_out, 0
        return left_out

    def process(
        self, logger: object, method: str, line: structlog.typing.EventDict
    ) -> structlog.typing.EventDict:
        """Be a processor of structlog."""
        left_out = self.admit(str(line["event"]))
        if left_out is None:
            raise structlog.DropEvent
        return {**line, "left_out": left_out} if left_out else line

    def filter(self, record: logging.LogRecord) -> bool:
        """Be a filter of the standard library's loggers."""
        return self.admit(str(record.msg)) is not None


FORMATS = ("console", "json")


def configure(log_format: str, level: str = "info") -> None:
    """Send every log line to stderr as `console` or `json`; foreign libraries' warnings included.

    Raises: ValueError when the format or the level is not one that exists.
    """
    if log_format not in FORMATS:
        raise ValueError(f"log format {log_format!r} is not one of {', '.join(FORMATS)}")
    number = logging.getLevelNamesMapping().get(level.upper())
    if number is None:
        raise ValueError(f"log level {level!r} is not one of debug, info, warning, error")
    renderer: structlog.typing.Processor = (
        structlog.processors.JSONRenderer()
        if log_format == "json"
        else structlog.dev.ConsoleRenderer(
            colors=sys.stderr.isatty(),
            pad_event_to=38,
            # The default prints local variables, secrets among them.
            exception_formatter=structlog.dev.plain_traceback,
        )
    )
    shared: list[structlog.typing.Processor] = [
        structlog.processors.add_log_level,
        structlog.processors.TimeStamper(fmt="iso", utc=True),
        structlog.processors.StackInfoRenderer(),
        *([structlog.processors.format_exc_info] if log_format == "json" else []),
    ]
    dam = Dam()
    structlog.configure(
        processors=[dam.process, *shared, renderer],
        wrapper_class=structlog.make_filtering_bound_logger(number),
        logger_factory=structlog.PrintLoggerFactory(sys.stderr),
        cache_logger_on_first_use=True,
    )
    foreign = logging.StreamHandler(sys.stderr)
    foreign.setFormatter(
        structlog.stdlib.ProcessorFormatter(
            foreign_pre_chain=shared,
            processors=[structlog.stdlib.ProcessorFormatter.remove_processors_meta, renderer],
        )
    )
    foreign.addFilter(dam)
    logging.basicConfig(handlers=[foreign], level=logging.WARNING, force=True)
