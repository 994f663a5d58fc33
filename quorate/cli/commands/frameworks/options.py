"""The options that the commands of all frameworks share. This module imports nothing heavy."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Annotated, Literal

import typer

from protocol.parsing.text_files import expand_home
from protocol.security.tls_settings import TlsSettings
from protocol.support.flag_values import duration_flag
from protocol.support.flags import Command, Principal, with_option_group
from quorate.cli.options import Credentials, Insecure, Masters
from quorate.cli.target import Target, find_target

LEASE_S = 1.5
TLS = "TLS and Kerberos"

Name = Annotated[
    str,
    typer.Option(
        "--name", metavar="NAME", help="The scheduler's framework name, which its replicas share."
    ),
]
Listen = Annotated[
    str,
    typer.Option(
        metavar="HOST:PORT", help="The address on which to serve HTTP. Port 0 selects a free port."
    ),
]
Advertise = Annotated[
    str,
    typer.Option(
        metavar="HOST[:PORT]",
        help="The address at which clients and other replicas reach this replica.",
        show_default="the --listen address",
    ),
]
Roles = Annotated[
    list[str] | None,
    typer.Option(
        "--role",
        metavar="ROLE",
        help="Serve only this role. Can be repeated; the first is the default for workloads.",
        show_default="default, and every role in which a user submits work",
    ),
]
NoHttpAuth = Annotated[
    bool,
    typer.Option(
        "--no-http-auth",
        help="Accept HTTP requests without credentials, with all permissions of the scheduler.",
    ),
]
Lease = Annotated[
    float,
    typer.Option(
        metavar="DURATION",
        parser=duration_flag(0.5, 60),
        help="The leader's lease. A standby takes over this long after the leader fails or stalls.",
    ),
]
Metrics = Annotated[
    str,
    typer.Option(
        metavar="HOST:PORT",
        help="Serve Prometheus metrics, /health and /ready on this address.",
        show_default="off",
    ),
]


def _file_option(text: str) -> typer.models.OptionInfo:
    option: typer.models.OptionInfo = typer.Option(metavar="FILE", help=text, rich_help_panel=TLS)
    return option


TlsCert = Annotated[
    str,
    _file_option("The HTTPS certificate chain, in place of a generated one. SIGHUP reloads it."),
]
TlsKey = Annotated[
    str, _file_option("The private key of --http-tls-cert, if it is not in that file.")
]
TlsCa = Annotated[
    str, _file_option("The CA that signs the certificates of HTTPS clients and of other replicas.")
]
Keytab = Annotated[
    str, _file_option("Accept Kerberos tickets for the key of HTTP/HOST in this file.")
]
ClientAuth = Annotated[
    bool,
    typer.Option(
        "--http-tls-client-auth",
        help="Accept only HTTPS clients with a certificate that --tls-ca signed.",
        rich_help_panel=TLS,
    ),
]
RequireTls = Annotated[
    bool,
    typer.Option(
        "--require-tls",
        help="Refuse plain HTTP from other machines. `require_tls` in the credentials implies it.",
        rich_help_panel=TLS,
    ),
]
LogFormat = Annotated[Literal["console", "json"], typer.Option(help="The format of log lines.")]
Url = Annotated[
    str,
    typer.Option(
        "--url",
        metavar="URL",
        help="The HTTP address of one of the scheduler's replicas.",
        show_default="found through the masters",
    ),
]
ListOutput = Annotated[
    Literal["table", "wide", "json", "name"],
    typer.Option(
        "-o", "--output", help="Output format. `wide` shortens nothing, and `name` prints only IDs."
    ),
]
DefinitionFile = Annotated[
    str, typer.Argument(metavar="FILE", help="A JSON, YAML or TOML file, or - for stdin.")
]
Var = Annotated[
    list[str] | None,
    typer.Option(
        "--var", metavar="NAME=VALUE", help="The value of $(var.NAME) in the file. Can be repeated."
    ),
]
VarFile = Annotated[
    list[str] | None,
    typer.Option(
        "--var-file",
        metavar="FILE",
        help="Read variables from NAME=VALUE lines, YAML, JSON or TOML. Can be repeated.",
    ),
]


@dataclass(frozen=True, slots=True)
class Variables:
    """The arguments of `--var` and `--var-file`."""

    assignments: Sequence[str] = ()
    files: Sequence[str] = ()


NO_VARIABLES = Variables()


@dataclass(frozen=True, slots=True)
class ServeOptions:
    """The settings of one replica of a scheduler."""

    target: Target
    name: str
    listen: str
    advertise: str = ""
    roles: tuple[str, ...] = ("default",)
    principal: str = ""
    authenticates: bool = True
    log_format: str = "console"
    lease_s: float = LEASE_S
    metrics: str = ""
    tls: TlsSettings = field(default_factory=TlsSettings)  # of the listeners
    takes_revocable: bool = False  # whether the framework is also offered revocable resources
    takes_up_roles: bool = False  # whether it adds the roles in which users submit work


@dataclass(frozen=True, slots=True)
class SchedulerTarget:
    """The scheduler that a command talks to. `group` is the command's group, such as `cron`."""

    group: str
    name: str
    url: str = ""
    masters: str = ""
    credentials: str = ""
    is_insecure: bool = False


def serve_options(
    default_name: str, default_port: int, default_lease_s: float = LEASE_S
) -> Callable[[Command], Command]:
    """Return a decorator that adds the `serve` flags and passes `ServeOptions` first."""

    def gather(
        listen: Listen = f"127.0.0.1:{default_port}",
        advertise: Advertise = "",
        name: Name = default_name,
        roles: Roles = None,
        masters: Masters = "",
        credentials: Credentials = "",
        principal: Principal = "",
        insecure: Insecure = False,
        no_http_auth: NoHttpAuth = False,
        lease: Lease = default_lease_s,
        log_format: LogFormat = "console",
        metrics: Metrics = "",
        require_tls: RequireTls = False,
        http_tls_cert: TlsCert = "",
        http_tls_key: TlsKey = "",
        http_tls_client_auth: ClientAuth = False,
        tls_ca: TlsCa = "",
        kerberos_keytab: Keytab = "",
    ) -> ServeOptions:
        target, listed = find_target(masters, credentials, insecure), tuple(roles or ["default"])
        tls = TlsSettings(
            require_tls=require_tls,
            tls_ca=expand_home(tls_ca),
            tls_cert=expand_home(http_tls_cert),
            tls_key=expand_home(http_tls_key),
            tls_client_auth=http_tls_client_auth,
            kerberos_keytab=expand_home(kerberos_keytab),
        )
        return ServeOptions(
            target,
            name,
            listen,
            advertise,
            listed,
            principal,
            not no_http_auth,
            log_format,
            lease,
            metrics,
            tls,
            takes_up_roles=not roles,
        )

    return with_option_group(gather)


def on_scheduler(group: str, default_name: str) -> Callable[[Command], Command]:
    """Return a decorator that adds the client flags and passes `SchedulerTarget` first."""

    def gather(
        scheduler: Annotated[
            str, typer.Option(metavar="NAME", help="The --name with which the scheduler runs.")
        ] = default_name,
        url: Url = "",
        masters: Masters = "",
        credentials: Credentials = "",
        insecure: Insecure = False,
    ) -> SchedulerTarget:
        return SchedulerTarget(group, scheduler, url, masters, credentials, insecure)

    return with_option_group(gather)
