"""Floods of equal lines: what is left out is counted, and others are heard beside them."""

import structlog
from structlog.testing import CapturingLogger

from observability.logs import A_SECOND, AT_ONCE_MAX, Dam


def test_flood_becomes_lines_with_counts() -> None:
    now_s = [0.0]
    dam, heard = Dam(lambda: now_s[0]), CapturingLogger()
    log = structlog.wrap_logger(
        heard, processors=[dam.process, structlog.processors.KeyValueRenderer()]
    )
    for _ in range(AT_ONCE_MAX + 500):
        log.warning("a caller is dropped")
    log.warning("a disk is full")
    assert len(heard.calls) == AT_ONCE_MAX + 1
    now_s[0] += 1 / A_SECOND
    log.warning("a caller is dropped")
    log.warning("a caller is dropped")
    assert [call.args for call in heard.calls[-2:]] == [
        ("event='a disk is full'",),
        ("event='a caller is dropped' left_out=500",),
    ]
