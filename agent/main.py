"""The `quorate agent` command: parse flags, complete the settings and run the agent process."""

import asyncio
import fcntl
import os
import random
import sys
import time
from typing import Annotated, NoReturn

import msgspec
import structlog
import typer
import uvloop
from prometheus_client import CollectorRegistry

from agent.agent import Agent
from agent.config import (
    AgentConfig,
    join_address,
    load_config,
    split_address,
    split_flags,
)
from agent.containerizer.launcher import protect_from_oom
from agent.containerizer.native import NativeContainerizer
from agent.containerizer.oci.containerizer import OciContainerizer, find_runtime
from agent.gateway_process import GatewayProcess
from agent.host_resources import (
    add_disks,
    detect_address,
    detect_hostname,
    detect_resources,
    find_ephemeral_ports,
    find_port,
    offered_disk_bytes,
    read_boot_id,
    save_port,
)
from agent.paths import Paths
from agent.resource_settings import find_missing
from observability.logs import configure
from observability.metrics.agent import AgentMetrics
from observability.metrics.exporter import Exporter, health_routes, serve
from protocol.credentials import CredentialsError
from protocol.errors import Broken, QuorateError, StorageLost
from protocol.model.metrics_endpoint import metrics_entry
from protocol.resources import format_resources, parse_resources
from protocol.support import flags
from protocol.support.fd_limit import raise_descriptor_limit
from protocol.support.service_manager import ServiceNotifier, is_host_stopping
from protocol.support.settings import ConfigError
from protocol.support.stop_signals import handle_stop_signals, ignore_hangup_during_startup
from protocol.transport.sockets import ANY_IPV4, ANY_IPV6, choose_listen_host
from rlog.local_log import LocalLog, LocalLogConfig
from rlog.storage.writer import INLINE_WRITE_S_MAX, LogWriter

log = structlog.get_logger()
# An empty flag leaves the setting to the config file, so the help shows the defaults from here.
DEFAULTS = AgentConfig()
STOP_S_MAX = 30.0  # The time that the agent asks of systemd for its own stop, after its tasks'.

app = typer.Typer(
    add_completion=False,
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": ["-h", "--help"]},
)


class WorkDirInUse(QuorateError):
    """Another agent process holds the lock on this work directory."""


@app.command()
def run(
    *,
    masters: Annotated[
        str,
        typer.Option(
            metavar="ADDRESSES",
            help="Comma-separated host:port addresses of all masters.",
            show_default=",".join(DEFAULTS.masters),
        ),
    ] = "",
    work_dir: Annotated[
        str,
        typer.Option(
            metavar="DIR",
            help="Directory for the agent's checkpoint, sandboxes, images and volumes.",
            show_default=DEFAULTS.work_dir,
        ),
    ] = "",
    listen: Annotated[
        str,
        typer.Option(
            metavar="ADDRESS",
            help="Address (host:port) on which the agent serves sandbox files and exec sessions. "
            "Port 0 picks a free port.",
            show_default=DEFAULTS.listen,
        ),
    ] = "",
    advertise: Annotated[
        str,
        typer.Option(
            metavar="HOST",
            help="Host name or IP address that clients use to reach this agent.",
            show_default="detected",
        ),
    ] = "",
    hostname: Annotated[
        str,
        typer.Option(
            metavar="NAME",
            help="Host name that the agent registers with.",
            show_default="the system's host name",
        ),
    ] = "",
    resources: Annotated[
        str,
        typer.Option(
            metavar="LIST",
            help="Resources to offer, such as 'cpus:4;mem:8GiB;ports:[31000-32000]'.",
            show_default="detected from the host",
        ),
    ] = "",
    reserved: Annotated[
        list[str] | None,
        typer.Option(
            metavar="ROLE=LIST",
            help="Reserve part of the agent's resources for a role and its sub-roles. Repeatable.",
        ),
    ] = None,
    disk: Annotated[
        list[str] | None,
        typer.Option(
            metavar="NAME=DIRECTORY",
            help="Offer a directory for persistent volumes as the resource disk.NAME. Repeatable.",
        ),
    ] = None,
    mount: Annotated[
        list[str] | None,
        typer.Option(
            metavar="NAME=DIRECTORY",
            help="Offer a whole mounted file system for one persistent volume as the resource "
            "mount.NAME. Repeatable.",
        ),
    ] = None,
    drain: Annotated[
        bool,
        typer.Option(
            "--drain",
            help="If the running tasks exceed the agent's resources at startup, kill those that "
            "do not fit instead of refusing to start.",
        ),
    ] = False,
    attributes: Annotated[
        str,
        typer.Option(
            metavar="LIST",
            help="Attributes for placement constraints, such as 'rack:r1;zone:a'.",
            show_default="none",
        ),
    ] = "",
    join_token_file: Annotated[
        str,
        typer.Option(
            metavar="FILE",
            help="File with a token from `quorate token create`, with which the agent obtains its "
            "own identity. It is needed only for the first start.",
            show_default=False,
        ),
    ] = "",
    credentials: flags.Credentials = "",
    principal: flags.Principal = "",
    insecure: flags.Insecure = False,
    cluster: Annotated[
        str,
        typer.Option(
            metavar="NAME",
            help="Register only with masters of the cluster that has this name.",
            show_default="any cluster",
        ),
    ] = "",
    backend: Annotated[
        str,
        typer.Option(
            metavar="NAME",
            help="Container backend: native (cgroups and namespaces), process (no isolation), "
            "oci (a runtime such as runc) or auto (native, as far as the host supports it).",
            show_default=DEFAULTS.backend,
        ),
    ] = "",
    http: Annotated[
        str,
        typer.Option(
            metavar="ADDRESS",
            help="Address (host:port) on which the agent serves the Mesos agent API. "
            "Mesos tools expect port 5051.",
            show_default="none",
        ),
    ] = "",
    http_anonymous: Annotated[
        str,
        typer.Option(
            metavar="PRINCIPAL",
            help="Principal from the credentials file that Mesos clients act as if they do not "
            "log in.",
            show_default="none",
        ),
    ] = "",
    metrics: flags.Metrics = "",
    log_format: flags.LogFormat = "",
    config: flags.ConfigFile = "",
    settings: flags.Settings = None,
) -> None:
    """Run an agent, which offers this host's resources to the cluster and runs tasks on it.

    Tasks keep running when the agent is stopped or restarted. When the host shuts down, each task
    gets its grace period.
    """
    given = locals()
    ignore_hangup_during_startup()
    overrides = {
        key: given[key]
        for key in AgentConfig.__struct_fields__
        if key in given and given[key] not in ("", False, None)
    }
    try:
        if reserved:
            overrides["reserved"] = split_flags("--reserved", "ROLE=RESOURCES", reserved)
        if disk:
            overrides["disks"] = split_flags("--disk", "NAME=DIRECTORY", disk)
        if mount:
            overrides["mounts"] = split_flags("--mount", "NAME=DIRECTORY", mount)
        chosen = load_config(config, overrides, settings or ())
        configure(chosen.log_format, chosen.log_level)
        chosen.check_tls_files()
        os.umask(0o022)
        raise_descriptor_limit()
        protect_from_oom()
        paths = Paths(chosen.work_dir, chosen.disk_directories)
        lock = lock_work_dir(paths)
        complete = detect(chosen, paths)
    except (ConfigError, WorkDirInUse, CredentialsError, OSError, ValueError) as error:
        _exit_with_error(error, 2)
    try:
        uvloop.run(serve_until_stopped(complete, follows_address=_detects_address(chosen)))
    except StorageLost as error:
        _exit_with_error(f"{error}; tasks keep running", 1)
    except (QuorateError, OSError, ValueError) as error:
        _exit_with_error(error, 1)
    finally:
        os.close(lock)
    sys.stderr.flush()
    # Exit without joining threads: one that is blocked on a slow server would delay shutdown.
    os._exit(0)


def lock_work_dir(paths: Paths) -> int:
    """Lock the work directory for as long as the returned file descriptor stays open.

    Raises: WorkDirInUse with the pid of the lock holder; OSError.
    """
    os.makedirs(paths.work_dir, mode=0o755, exist_ok=True)
    lock = os.open(paths.lock, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        pid = os.pread(lock, 32, 0).decode(errors="replace").strip()
        os.close(lock)
        raise WorkDirInUse(
            f"work directory {paths.work_dir} is in use by the agent with pid {pid or 'unknown'}"
        ) from None
    os.ftruncate(lock, 0)
    os.pwrite(lock, f"{os.getpid()}\n".encode(), 0)
    return lock


def detect(config: AgentConfig, paths: Paths) -> AgentConfig:
    """Return the settings with the port, hostname, address, resources and boot id filled in."""
    host, port = split_address(config.listen, port_min=0)
    hostname = config.hostname or detect_hostname()
    advertise = config.advertise.strip("[]") or host
    if _detects_address(config):
        try:
            advertise = detect_address(config.masters[0])
        except OSError:
            advertise = hostname
    host = choose_listen_host(host, advertise)
    port = port or find_port(paths.port, host)
    resources = config.resources
    if not resources:
        disk_bytes = offered_disk_bytes(paths.disk, paths.work_dir)
        resources = format_resources(detect_resources(disk_bytes))
    resources = add_disks(resources, paths)
    complete = msgspec.structs.replace(
        config,
        listen=join_address(host, port),
        hostname=hostname,
        advertise=advertise,
        resources=resources,
        boot_id=config.boot_id or read_boot_id(),
    )
    log.info(
        "agent configured",
        hostname=hostname,
        resources=resources,
        was_detected=not config.resources,
        attributes=config.attributes,
        work_dir=str(paths.work_dir),
        masters=",".join(config.masters),
    )
    if missing := find_missing(resources):
        remedy = "add them to `resources`, because a task runs only on an agent that offers them"
        log.warning("required resources are not offered", missing=",".join(missing), remedy=remedy)
    offered = parse_resources(resources).ranges.get("ports", ())
    if overlap := find_ephemeral_ports(offered):
        remedy = "add them to net.ipv4.ip_local_reserved_ports, or offer other ports"
        log.warning("offered ports overlap the ephemeral port range", ports=overlap, remedy=remedy)
    return complete


def _detects_address(config: AgentConfig) -> bool:
    """Return whether the settings leave the advertised host open."""
    host = split_address(config.listen, port_min=0)[0]
    return not config.advertise and host in (ANY_IPV4, ANY_IPV6)


async def serve_until_stopped(config: AgentConfig, *, follows_address: bool = False) -> None:
    """Run the agent until a signal stops it or its checkpoint fails.

    Raises: QuorateError or OSError, with a message for the operator.
    """
    reasons: asyncio.Queue[str | Broken] = asyncio.Queue()  # Only the first reason counts.
    handle_stop_signals(reasons.put_nowait)
    registry = CollectorRegistry()
    metrics, gateway = AgentMetrics(registry), GatewayProcess(config)
    agent = assemble(config, metrics)
    agent.gateway_entries, agent.ended_by_state = gateway.entries, metrics.ended_by_state
    agent.follows_address = follows_address
    agent.watches_ports = agent.stores_usage = True
    agent.on_broken = reasons.put_nowait
    notifier = ServiceNotifier(agent.explain_unready)
    exporter = await _export(config, registry, agent)
    try:
        await agent.start()
        save_port(Paths(config.work_dir).port, split_address(agent.address)[1])
        log.info("agent started", agent=agent.state.agent_id, address=agent.address)
        await gateway.start(agent.state.agent_id, agent.address)
        notifier.start()
        reason = await reasons.get()
        if isinstance(reason, Broken):
            raise reason
        if await is_host_stopping():
            await agent.stop_tasks(lambda wait_s: notifier.extend_timeout(wait_s + STOP_S_MAX))
            return
        log.info("agent stopping; tasks keep running", reason=reason, tasks=len(agent.state.live))
    finally:
        notifier.stop()
        await gateway.stop()
        await agent.stop()
        if exporter is not None:
            await exporter.stop()


def assemble(config: AgentConfig, hooks: AgentMetrics) -> Agent:
    """Build an agent that uses this host's disk, clock and containerizer."""
    paths = Paths(config.work_dir)
    containerizer: NativeContainerizer
    if config.backend == "oci":
        runtime = find_runtime(config.oci_runtime, config.oci_changes)
        containerizer = OciContainerizer(str(paths.work_dir), time.time_ns, runtime)
    else:
        backend = "process" if config.backend == "process" else "native"
        containerizer = NativeContainerizer(str(paths.work_dir), time.time_ns, backend)
    checkpoint = LocalLog(LocalLogConfig(str(paths.log)), hooks, LogWriter(INLINE_WRITE_S_MAX))
    rng = random.Random()
    return Agent(config, containerizer, checkpoint, time.time_ns, rng, hooks=hooks)


async def _export(
    config: AgentConfig, registry: CollectorRegistry, agent: Agent
) -> Exporter | None:
    if not config.metrics:
        return None
    host, port = split_address(config.metrics, port_min=0)
    exporter = await serve(host, port, registry, health_routes(agent.explain_unready), config)
    agent.metrics_entries = (metrics_entry(exporter.address, has_tls=config.has_metrics_tls),)
    return exporter


def _exit_with_error(error: Exception | str, code: int) -> NoReturn:
    if isinstance(error, OSError) and error.filename is not None:
        error = f"{error.filename}: {error.strerror}"
    print(f"quorate agent: {error}", file=sys.stderr)  # noqa: T201 - error output of the CLI
    sys.exit(code)


def main() -> None:
    """Run the agent from the command line."""
    app(prog_name="quorate agent")
