"""`quorate monitoring export`, which writes the configuration of Prometheus and Grafana."""

import os
import re
import shlex
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Annotated, Any

import typer

from protocol.parsing.addresses import parse_address, split_addresses
from protocol.parsing.text_files import expand_home
from protocol.support.flag_values import duration_flag
from protocol.transport.sockets import format_address
from quorate.cli.commands.deploy.plan import MASTER_METRICS_PORT
from quorate.cli.options import Masters
from quorate.cli.target import (
    DEFAULT_MASTERS,
    CommandError,
    MisuseError,
    find_target,
    parse_masters,
)

CLUSTER_CHARACTERS_MAX = 128
# A URL without a fragment, and without characters that YAML or an alert's template would interpret.
URL = re.compile(r"""https?://[^\s"'`\\{}#]+""")

app = typer.Typer(help="Set up Prometheus and Grafana for a cluster.", no_args_is_help=True)


@app.callback()
def monitoring() -> None:
    """Set up Prometheus and Grafana for a cluster."""


def _option(metavar: str, text: str, default: str | bool = True) -> Any:
    return typer.Option(metavar=metavar, help=text, show_default=default)


@app.command("export")
def export(
    directory: Annotated[str, typer.Argument(metavar="DIR", help="The directory to write into.")],
    masters: Masters = "",
    master_metrics: Annotated[
        list[str] | None,
        _option(
            "HOST:PORT,...",
            "The --metrics addresses of all masters.",
            f"port {MASTER_METRICS_PORT} of each master's host",
        ),
    ] = None,
    scheduler_metrics: Annotated[
        list[str] | None,
        _option(
            "HOST:PORT,...", "The --metrics addresses of schedulers that the masters do not list."
        ),
    ] = None,
    cluster: Annotated[str, _option("NAME", "The value of the label `cluster`.")] = "quorate",
    interval: Annotated[
        float,
        typer.Option(
            metavar="DURATION", parser=duration_flag(1, 120), help="The time between scrapes."
        ),
    ] = 15,
    prometheus: Annotated[
        str, _option("URL", "The address at which Grafana reaches Prometheus.")
    ] = "http://localhost:9090",
    runbook_url: Annotated[
        str,
        _option("URL", "The address at which you publish runbooks.html.", "served by Prometheus"),
    ] = "",
    https: Annotated[
        bool,
        typer.Option(
            "--https", help="Scrape over HTTPS. Without --tls-ca, every certificate is accepted."
        ),
    ] = False,
    tls_ca: Annotated[
        str, _option("FILE", "The CA of the daemons' certificates. Implies --https.")
    ] = "",
    tls_cert: Annotated[
        str, _option("FILE", "The client certificate of Prometheus. Implies --https.")
    ] = "",
    tls_key: Annotated[
        str, _option("FILE", "The private key of --tls-cert, if it is not in that file.")
    ] = "",
    force: Annotated[
        bool, typer.Option("--force", help="Replace files whose content differs.")
    ] = False,
) -> None:
    """Write a scrape configuration, rules, alerts with runbooks, and Grafana dashboards.

    The command needs no running cluster. Prometheus finds the agents and the schedulers through
    the masters.
    """
    from observability.monitoring.bundle import Options, build_files

    if not directory:
        raise MisuseError("DIR is empty; name a directory, or . for the current one")
    if not (0 < len(cluster) <= CLUSTER_CHARACTERS_MAX and cluster.isprintable()):
        raise MisuseError(f"--cluster: expected 1 to {CLUSTER_CHARACTERS_MAX} printable characters")
    if tls_key and not tls_cert:
        raise MisuseError("--tls-key: pass --tls-cert too")
    options = Options(
        masters=_addresses("--master-metrics", master_metrics or _default_addresses(masters)),
        schedulers=_addresses("--scheduler-metrics", scheduler_metrics or ()),
        cluster=cluster,
        interval_s=round(interval),
        prometheus_url=_url("--prometheus", prometheus),
        runbook_url=runbook_url and _url("--runbook-url", runbook_url),
        is_https=https or bool(tls_ca or tls_cert),
        tls_ca=_absolute(tls_ca),
        tls_cert=_absolute(tls_cert),
        tls_key=_absolute(tls_key or tls_cert),
    )
    root = Path(_absolute(directory))
    files = build_files(options, root)
    _write(root, files, replaces=force)
    config, assets, provisioning = (
        shlex.quote(str(root / each))
        for each in ("prometheus/prometheus.yml", "prometheus/assets", "grafana/provisioning")
    )
    sys.stdout.write(
        f"Wrote {len(files)} files to {root}, for the masters at {', '.join(options.masters)}.\n"
        "Start Prometheus and Grafana with:\n"
        f"  prometheus --config.file={config} --web.user-assets={assets} "
        "--storage.tsdb.retention.time=90d\n"
        f"  GF_PATHS_PROVISIONING={provisioning} grafana server\n"
    )


def _default_addresses(masters: str) -> list[str]:
    try:
        addresses = find_target(masters, "", is_insecure=False).masters
    except MisuseError:  # No credentials are needed.
        addresses = parse_masters(masters or DEFAULT_MASTERS)
    return [format_address(parse_address(each)[0], MASTER_METRICS_PORT) for each in addresses]


def _addresses(flag: str, values: Sequence[str]) -> tuple[str, ...]:
    try:
        listed = [
            parse_address(each) for text in values for each in split_addresses(text) or [text]
        ]
    except ValueError as error:
        raise MisuseError(f"{flag}: {error}") from None
    return tuple(dict.fromkeys(format_address(*each) for each in listed))


def _url(flag: str, text: str) -> str:
    url = text if "://" in text else f"http://{text}"
    if not URL.fullmatch(url) or not url.isprintable():
        raise MisuseError(
            f"{flag}: {text[:80]!r} is not a URL; expected http[s]://HOST[:PORT][/PATH]"
        )
    return url


def _absolute(path: str) -> str:
    return path and os.path.abspath(expand_home(path))


def _write(root: Path, files: dict[str, str], *, replaces: bool) -> None:
    """Write nothing if that would replace other content, which may hold the operator's edits."""
    contents = {root / name: text.encode(errors="surrogateescape") for name, text in files.items()}
    try:
        for path, content in contents.items():
            if not replaces and path.exists() and path.read_bytes() != content:
                raise CommandError(
                    f"{path} exists with other content, so nothing was written; pass --force to "
                    "replace it, or choose another directory"
                )
        for path, content in contents.items():
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)
    except OSError as error:
        raise CommandError(f"cannot write {error.filename or root}: {error.strerror}") from None
