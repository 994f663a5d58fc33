"""The entry point of `quorate master`."""

import random
import time

from prometheus_client import CollectorRegistry

from master.config import MasterConfig, load_config
from master.gateway_process import running_gateway
from master.history.recorder import HistoryRecorder
from master.master import Master
from master.metrics.monitor import MasterMonitor
from rlog.server.command import member_command
from rlog.snapshots.fork import ForkingDumper
from rlog.storage.writer import INLINE_WRITE_S_MAX, LogWriter

COMMAND = "quorate master"

DESCRIPTION = """Start a master. Run one for testing, or three or five for fault tolerance.

Masters record every decision in a replicated log. The cluster accepts new work while a quorum of \
masters is up. Running tasks are not affected when masters fail.
"""


def build(config: MasterConfig, registry: CollectorRegistry) -> Master:
    """Return a master that reports its metrics to `registry`, if metrics are enabled."""
    # Counting slows every request.
    hooks = MasterMonitor(config, registry, lambda: master.state) if config.metrics else None
    master: Master = Master(
        config,
        time.time_ns,
        random.Random(),
        hooks,
        ForkingDumper(),
        LogWriter(INLINE_WRITE_S_MAX),
        history=HistoryRecorder(config, time.time_ns) if config.history_days else None,
    )
    if hooks is not None:
        hooks.file_principals = master.settings.file_principals
        master.http_routes = {**master.http_routes, **hooks.routes}
    return master


app = member_command(COMMAND, DESCRIPTION, MasterConfig(), load_config, build, running_gateway)


def main() -> None:
    """Run the master from the command line."""
    app(prog_name=COMMAND)
