"""Structured, rate-limited logging for daemons, as console text or as JSON lines."""

from __future__ import annotations

import logging
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass

import structlog

BURST_MAX = 1000  # Lines with the same message. All tasks of a large host may end together.
LINES_PER_S = 10  # Sustained rate per message. A day at this rate takes a few hundred megabytes.
MESSAGES_MAX = 1000  # Bounds the limiter's memory, because libraries may log arbitrary messages.


@dataclass(slots=True)
class _Bucket:
    stamp_s: float
    free: float = BURST_MAX
    left_out: int = 0


class RateLimiter:
    """A token bucket for each log message. The next logged line reports the number dropped."""

    def __init__(self, clock_s: Callable[[], float] = time.monotonic) -> None:
        self._clock_s = clock_s
        self._buckets: dict[str, _Bucket] = {}

    def admit(self, text: str) -> int | None:
        """Return the number of lines dropped before this one, or None to drop this one too."""
        now_s = self._clock_s()
        if text not in self._buckets and len(self._buckets) >= MESSAGES_MAX:
            self._buckets.clear()
        bucket = self._buckets.setdefault(text, _Bucket(now_s))
        bucket.free = min(BURST_MAX, bucket.free + (now_s - bucket.stamp_s) * LINES_PER_S)
        bucket.stamp_s = now_s
        if bucket.free < 1:
            bucket.left_out += 1
            return None
        bucket.free -= 1
        left_out, bucket.left_out = bucket.left_out, 0
        return left_out

    def process(
        self, logger: object, method: str, line: structlog.typing.EventDict
    ) -> structlog.typing.EventDict:
        """Apply the limit as a structlog processor."""
        left_out = self.admit(str(line["event"]))
        if left_out is None:
            raise structlog.DropEvent
        return {**line, "left_out": left_out} if left_out else line

    def filter(self, record: logging.LogRecord) -> bool:
        """Apply the limit as a filter of the standard library's logging."""
        return self.admit(str(record.msg)) is not None


FORMATS = ("console", "json")


def configure(log_format: str, level: str = "info", **fields: str) -> None:
    """Send all log lines, including the warnings of libraries, to stderr as `console` or `json`.

    Each line also gets `fields`. Raises: ValueError if the format or the level is unknown.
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
            # The default formatter prints local variables, which may hold secrets.
            exception_formatter=structlog.dev.plain_traceback,
        )
    )
    shared: list[structlog.typing.Processor] = [
        structlog.processors.add_log_level,
        structlog.processors.TimeStamper(fmt="iso", utc=True),
        structlog.processors.StackInfoRenderer(),
        *([structlog.processors.format_exc_info] if log_format == "json" else []),
    ]
    if fields:
        shared.append(lambda logger, method, line: {**line, **fields})
    limiter = RateLimiter()
    structlog.configure(
        processors=[limiter.process, *shared, renderer],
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
    foreign.addFilter(limiter)
    logging.basicConfig(handlers=[foreign], level=logging.WARNING, force=True)
