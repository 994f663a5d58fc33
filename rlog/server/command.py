"""The command line that `quorate master` and `quorate rlog` share."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, nullcontext
from functools import partial
from typing import Annotated, Any, TypeVar

import typer
from prometheus_client import CollectorRegistry

from observability.diagnosis.daemons import diagnose_member
from observability.logs import configure
from observability.metrics.backups import register_backup_metrics
from protocol.parsing.addresses import parse_address
from protocol.support import flags
from protocol.support.fd_limit import raise_descriptor_limit
from protocol.support.settings import ConfigError
from rlog.server.config import MemberConfig
from rlog.server.daemon import Exporter, exit_with_error, run_member, serve_until_stopped
from rlog.server.serving import ServedMember

Config = TypeVar("Config", bound=MemberConfig)
Gateway = Callable[[Config], AbstractAsyncContextManager[object]]


def member_command(
    command: str,
    description: str,
    defaults: Config,
    load_config: Callable[[str, Mapping[str, object], Sequence[str]], Config],
    build: Callable[[Config, CollectorRegistry], ServedMember[Any]],
    gateway: Gateway[Config] | None = None,
) -> typer.Typer:
    """Return the command that starts one member of a replicated log.

    `build` makes the member and registers its metrics. It raises ValueError for a bad setting.
    `gateway` serves the address of `--http` for as long as the member runs.
    """
    noun = defaults.NOUN
    app = typer.Typer(
        add_completion=False,
        pretty_exceptions_enable=False,
        context_settings={"help_option_names": ["-h", "--help"]},
    )

    # An empty flag leaves the setting to the configuration file, so the help names the default.
    def option(metavar: str, text: str, default: str = "") -> Any:
        return typer.Option(metavar=metavar, help=text, show_default=default or False)

    @app.command(help=description)
    def run(
        *,
        listen: Annotated[
            str, option("ADDRESS", "The host:port to listen on.", defaults.listen)
        ] = "",
        advertise: Annotated[
            str,
            option("ADDRESS", f"The host:port at which peers reach this {noun}.", "as --listen"),
        ] = "",
        peers: Annotated[
            str,
            option(
                "LIST",
                f"Comma-separated host:port of all initial {noun}s, including this one.",
                f"a single {noun}",
            ),
        ] = "",
        join: Annotated[
            str,
            option(
                "LIST",
                f"Comma-separated host:port of the {noun}s of an existing cluster. "
                f"This {noun} waits until `quorate master add` adds it.",
            ),
        ] = "",
        data_dir: Annotated[
            str, option("DIR", "The directory that stores the log.", defaults.data_dir)
        ] = "",
        cluster: Annotated[
            str,
            option(
                "NAME", "The cluster's name. Peers with another name are refused.", defaults.cluster
            ),
        ] = "",
        credentials: flags.Credentials = "",
        principal: flags.Principal = "",
        insecure: flags.Insecure = False,
        repair: flags.Repair = "",
        metrics: flags.Metrics = "",
        http: Annotated[
            str,
            typer.Option(
                metavar="ADDRESS",
                help="The host:port on which to serve the web console and the Mesos APIs.",
                hidden=gateway is None,
            ),
        ] = "",
        http_anonymous: Annotated[
            str,
            typer.Option(
                metavar="PRINCIPAL",
                help="The principal that Mesos clients without credentials act as.",
                hidden=gateway is None,
            ),
        ] = "",
        log_format: flags.LogFormat = "",
        config: flags.ConfigFile = "",
        settings: flags.Settings = None,
    ) -> None:
        if (http or http_anonymous) and gateway is None:
            exit_with_error(command, "--http: only a master serves the web console", 2)
        arguments = locals()
        given = {key: arguments[key] for key in defaults.__struct_fields__ if arguments.get(key)}
        try:
            chosen = load_config(config, given, settings or ())
            configure(chosen.log_format, chosen.log_level)
            chosen.check_tls_files()
            raise_descriptor_limit()
        except ConfigError as error:
            exit_with_error(command, str(error), 2)
        run_member(command, chosen, lambda: _serve(chosen, build, gateway))

    return app


async def _serve(
    config: Config,
    build: Callable[[Config, CollectorRegistry], ServedMember[Any]],
    gateway: Gateway[Config] | None,
) -> None:
    registry = CollectorRegistry()
    try:
        member = build(config, registry)
    except ValueError as error:
        raise ConfigError(str(error)) from None
    if config.backup_dir:
        register_backup_metrics(registry, lambda: member.backups.newest_ns if member.backups else 0)
    member.log_requests.diagnose = partial(diagnose_member, member, config)

    async def export() -> Exporter:
        # The exporter is slow to import, and often not needed.
        from observability.metrics.exporter import health_routes, serve

        routes = {**member.http_routes, **health_routes(member.explain_unready)}
        return await serve(*parse_address(config.metrics), registry, routes, config)

    async with gateway(config) if gateway else nullcontext():
        await serve_until_stopped(member, config, export if config.metrics else None)
