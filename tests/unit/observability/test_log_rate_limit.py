"""Floods of equal lines: what is left out is counted, and others are heard beside them."""

import structlog
from structlog.testing import CapturingLogger

from observability.logs import BURST_MAX, LINES_PER_S, RateLimiter


def test_flood_becomes_lines_with_counts() -> None:
    now_s = [0.0]
    limiter, heard = RateLimiter(lambda: now_s[0]), CapturingLogger()
    log = structlog.wrap_logger(
        heard, processors=[limiter.process, structlog.processors.KeyValueRenderer()]
    )
    for _ in range(BURST_MAX + 500):
        log.warning("a caller is dropped")
    log.warning("a disk is full")
    assert len(heard.calls) == BURST_MAX + 1
    now_s[0] += 1 / LINES_PER_S
    log.warning("a caller is dropped")
    log.warning("a caller is dropped")
    assert [call.args for call in heard.calls[-2:]] == [
        ("event='a disk is full'",),
        ("event='a caller is dropped' left_out=500",),
    ]
