"""Definitions of `quorate init`, `quorate config` and `quorate doctor`."""

from typing import Annotated, Literal

import typer

from quorate.cli.options import FindTarget, Output, on_optional_cluster

init_app, doctor_app = typer.Typer(), typer.Typer()
config_app = typer.Typer(no_args_is_help=True)

Strict = Annotated[bool, typer.Option("--strict", help="Also exit with 1 if there is a warning.")]


@init_app.command("init")
def init(
    *,
    masters: Annotated[
        str,
        typer.Option(
            metavar="LIST",
            help="Comma-separated addresses of the masters, as host or host:port. The default "
            "port is 7000.",
        ),
    ],
    out: Annotated[str, typer.Option(metavar="DIR", help="Directory to write the files to.")],
    cluster: Annotated[str, typer.Option(metavar="NAME", help="Name of the cluster.")] = "quorate",
    admin: Annotated[
        str, typer.Option(metavar="NAME", help="Principal of the first administrator.")
    ] = "admin",
    token_ttl: Annotated[
        str,
        typer.Option(
            metavar="DURATION",
            help="Lifetime of the join token, counted from the cluster's first start.",
        ),
    ] = "24h",  # noqa: S107 - It is a duration.
    program: Annotated[
        str,
        typer.Option(
            metavar="PATH",
            help="Absolute path of the `quorate` command on the hosts, for the systemd units.",
            show_default="this installation's",
        ),
    ] = "",
    in_place: Annotated[
        bool | None,
        typer.Option(
            "--in-place/--no-in-place",
            help="Keep the configuration and the data in DIR, for a cluster on this host alone, "
            "instead of in /etc/quorate and /var/lib/quorate.",
            show_default="in place if all masters have loopback addresses",
        ),
    ] = None,
) -> None:
    """Write the configuration, credentials, join token and systemd units of a secure cluster.

    They cover the masters with the console, the schedulers and the agents, and come with a script
    that installs them. The command contacts no host and never overwrites a file.
    """
    from quorate.cli.commands.deploy.init import initialize, make_plan

    initialize(make_plan(masters, out, cluster, admin, token_ttl, program, in_place))


@config_app.callback()
def config() -> None:
    """Validate the configuration files of masters, agents, schedulers and standalone logs."""


@config_app.command("check")
def check_config(
    files: Annotated[
        list[str], typer.Argument(metavar="FILE...", help="TOML files of daemon settings.")
    ],
    daemon: Annotated[
        Literal["master", "agent", "scheduler", "rlog"] | None,
        typer.Option(
            help="The daemon that reads the files.",
            show_default="inferred from each file's keys and name",
        ),
    ] = None,
    settings: Annotated[
        list[str] | None,
        typer.Option(
            "--set",
            metavar="KEY=VALUE",
            help="Add a setting that the daemon gets on its command line. Repeatable.",
        ),
    ] = None,
    skip_files: Annotated[
        bool,
        typer.Option(
            "--skip-files",
            help="Do not read the credentials, certificates and other files that the settings "
            "name, for example because they are on another host.",
        ),
    ] = False,
    strict: Strict = False,
    output: Output = "table",
) -> None:
    """Validate a daemon's settings and the files that they name, without starting the daemon.

    The exit status is 1 if the daemon would refuse to start.
    """
    from quorate.cli.commands.deploy.config_check import check_file
    from quorate.cli.commands.deploy.report import print_report

    reports = [
        check_file(path, daemon or "", settings or (), reads_files=not skip_files)[1]
        for path in files
    ]
    raise typer.Exit(print_report(reports, output, is_strict=strict))


@doctor_app.command("doctor")
@on_optional_cluster
def doctor(
    find_target: FindTarget,
    only: Annotated[
        Literal["host", "cluster"] | None,
        typer.Option(help="Check only this host, or only the cluster.", show_default="both"),
    ] = None,
    files: Annotated[
        list[str] | None,
        typer.Option(
            "--config",
            metavar="FILE",
            help="Configuration file of a daemon on this host. Repeatable.",
            show_default="those in /etc/quorate",
        ),
    ] = None,
    strict: Strict = False,
    output: Output = "table",
) -> None:
    """Check this host and the cluster, and print a remedy for each problem.

    The checks cover kernel features, fsync latency, disk space, clock skew, versions, certificate
    expiry, backups, schedulers and insecure settings. The exit status is 1 if a check finds an
    error.
    """
    from quorate.cli.commands.deploy.doctor import examine
    from quorate.cli.commands.deploy.report import print_report

    reports = examine(find_target, files or (), only or "")
    raise typer.Exit(print_report(reports, output, is_strict=strict))
