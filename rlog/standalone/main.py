"""The entry point of `quorate rlog`, a member of a standalone log."""

import random
import time

from prometheus_client import CollectorRegistry

from observability.metrics.rlog import LogMetrics
from rlog.server.command import member_command
from rlog.snapshots.fork import ForkingDumper
from rlog.standalone.config import StandaloneConfig, load_config
from rlog.standalone.server import StandaloneMember
from rlog.storage.writer import INLINE_WRITE_S_MAX, LogWriter

COMMAND = "quorate rlog"

DESCRIPTION = """Start a member of a standalone log, which stores keys, leases and journals.

Run one member, or three or five for fault tolerance. A write is acknowledged once a quorum has \
synced it. Use the log with `quorate state --log`, `quorate journal --log` or `rlog.client`.
"""


def build(config: StandaloneConfig, registry: CollectorRegistry) -> StandaloneMember:
    """Return a member that reports its metrics to `registry`, if metrics are enabled."""
    metrics = LogMetrics(registry)
    hooks = (metrics, metrics) if config.metrics else None  # counting slows every request
    return StandaloneMember(
        config, time.time_ns, random.Random(), hooks, ForkingDumper(), LogWriter(INLINE_WRITE_S_MAX)
    )


app = member_command(COMMAND, DESCRIPTION, StandaloneConfig(), load_config, build)


def main() -> None:
    """Run a member from the command line."""
    app(prog_name=COMMAND)
