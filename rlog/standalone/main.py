"""Main: the command line of a log by itself, and the life of its process."""

import random
import time
from functools import partial
from typing import Annotated

import typer
from prometheus_client import CollectorRegistry

from observability.logs import configure
from observability.metrics.rlog import LogMetrics
from protocol.support import flags
from protocol.support.fd_limit import raise_descriptor_limit
from protocol.support.settings import ConfigError
from protocol.transport.reconnecting_client import parse_address
from rlog.server.daemon import Exporter, flags_of, give_up, run_member, serve_until_stopped
from rlog.snapshots.fork import ForkingDumper
from rlog.standalone.config import LoneConfig, load_config
from rlog.standalone.server import LoneMember
from rlog.storage.writer import BRIEF_S, Pen

COMMAND = "quorate rlog"

app = typer.Typer(
    add_completion=False,
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": ["-h", "--help"]},
)


@app.command()
def run(
    *,
    listen: Annotated[
        str,
        typer.Option(metavar="ADDRESS", help="host:port to serve at; 127.0.0.1:7100 unless given."),
    ] = "",
    advertise: Annotated[
        str,
        typer.Option(
            metavar="ADDRESS", help="host:port as the others know it; as --listen unless given."
        ),
    ] = "",
    peers: Annotated[
        str,
        typer.Option(
            metavar="LIST",
            help="host:port,… of all that found the log, this one too; none: it is alone.",
        ),
    ] = "",
    join: Annotated[
        str,
        typer.Option(
            metavar="LIST", help="host:port,… of a log's members; waits for `quorate masters add`."
        ),
    ] = "",
    data_dir: Annotated[
        str,
        typer.Option(
            metavar="DIR", help="Where the log is kept; /var/lib/quorate/rlog unless given."
        ),
    ] = "",
    cluster: Annotated[
        str, typer.Option(metavar="NAME", help="Of the log; a member of another one is refused.")
    ] = "",
    credentials: flags.Credentials = "",
    principal: flags.Principal = "",
    insecure: flags.Insecure = False,
    repair: flags.Repair = "",
    metrics: flags.Metrics = "",
    log_format: flags.LogFormat = "",
    config: flags.ConfigFile = "",
    settings: flags.Settings = None,
) -> None:
    """Keep keys, leases and journals for other programs: alone, or as one of three or five.

    What was acknowledged is on the disks of more than half of the members.
    `quorate state` and `quorate journal` use it with --log, programs with `rlog.client`.
    """
    given = locals()
    try:
        chosen = load_config(config, flags_of(LoneConfig, given), settings or ())
        configure(chosen.log_format, chosen.log_level)
        raise_descriptor_limit()
    except ConfigError as error:
        give_up(COMMAND, str(error), 2)
    run_member(COMMAND, chosen, partial(_serve, chosen))


async def _serve(config: LoneConfig) -> None:
    """Raises: Fault, ConfigError, OSError with a text for the operator."""
    registry = CollectorRegistry()
    metrics = LogMetrics(registry)
    probes = (metrics, metrics) if config.metrics else None  # counting takes its time
    try:
        member = LoneMember(
            config, time.time_ns, random.Random(), probes, ForkingDumper(), Pen(BRIEF_S)
        )
    except ValueError as error:
        raise ConfigError(str(error)) from None

    async def export() -> Exporter:
        from observability.metrics.exporter import serve  # heavy, and often not needed

        return await serve(*parse_address(config.metrics), registry)

    await serve_until_stopped(member, config, export if config.metrics else None)


def main() -> None:
    """Run a member from the command line."""
    app(prog_name=COMMAND)
