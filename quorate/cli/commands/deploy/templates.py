"""The text of the configuration files and systemd units that `quorate init` writes."""

import json
from pathlib import Path

from protocol.parsing.addresses import parse_address
from quorate.cli.commands.deploy.plan import (
    AGENT_METRICS_PORT,
    AGENT_PORT,
    CONSOLE_PORT,
    MASTER_METRICS_PORT,
    SCHEDULER,
    Plan,
)
from quorate.schedulers.kinds import KINDS, SERVICES

MASTER_CONFIG, MASTER_UNIT = "master.toml", "quorate-master.service"
MASTER_CREDENTIALS, BOOTSTRAP, SECRETS_KEY = "master.credentials", "bootstrap.json", "secrets.key"
AGENT_CONFIG, AGENT_UNIT, JOIN_TOKEN = "agent.toml", "quorate-agent.service", "join-token"
SCHEDULER_CONFIG, SCHEDULER_UNIT = "scheduler.toml", "quorate-scheduler.service"
SCHEDULER_CREDENTIALS = "scheduler.credentials"

_MASTER_SANDBOX = """\
# Create this user with: useradd --system --user-group --shell /usr/sbin/nologin quorate
User=quorate
# The master can write only to these directories under /var/lib. Add ReadWritePaths= for others.
StateDirectory=quorate/master quorate/backups
StateDirectoryMode=0700
ProtectSystem=strict
ProtectHome=read-only
PrivateDevices=yes
PrivateTmp=yes
NoNewPrivileges=yes
UMask=0077
"""
_SCHEDULER_SANDBOX = """\
# The schedulers keep their state in the masters' log. As a user of their own, they cannot read the
# master's secrets. Create it with:
# useradd --system --user-group --shell /usr/sbin/nologin quorate-scheduler
User=quorate-scheduler
ProtectSystem=strict
ProtectHome=read-only
PrivateDevices=yes
PrivateTmp=yes
NoNewPrivileges=yes
"""
_SCHEDULER_STOP = "# The supervisor stops its children.\nKillMode=mixed\n"
_AGENT_ORDER = f"""\
# When the host shuts down, the agent stops its tasks and reports their ends. These units keep
# running until it has finished. Add any others that the tasks need.
After=remote-fs.target nss-lookup.target dbus.service {MASTER_UNIT}
"""
_AGENT_CGROUPS = """\
# Tasks outlive the agent, and a restarted agent adopts them. Do not add sandboxing options such as
# PrivateTmp= or ProtectSystem=, because tasks would inherit them.
KillMode=process
TasksMax=infinity
Delegate=yes
# systemd before version 254 ignores this line. The agent then creates cgroups outside the unit.
DelegateSubgroup=quorate-agent
"""


def master_config(plan: Plan, address: str) -> str:
    """Return one master's settings."""
    directory = plan.config_dir(address)
    listen = address if plan.is_in_place else f"0.0.0.0:{parse_address(address)[1]}"
    metrics, console = f"127.0.0.1:{MASTER_METRICS_PORT}", plan.console_of(address)
    return f"""\
# Settings of the master {address}. Validate a change with `quorate config check FILE`,
# and then restart the master. docs/reference/settings.md describes every setting.

cluster = {_toml(plan.cluster)}
# Masters, agents, frameworks and operators all connect to this port.
listen = {_toml(listen)}
advertise = {_toml(address)}
# The initial masters. The list is identical on all of them, and is used only at the first start.
peers = {_toml(plan.masters)}
data_dir = {_toml(plan.state_dir("master", address))}

# The secret that the masters share. It grants full access, so keep it on the masters.
credentials = {_toml(directory / MASTER_CREDENTIALS)}
# Verifiers of the first administrator, the schedulers and the join token, which are applied once.
bootstrap = {_toml(directory / BOOTSTRAP)}
# The key that encrypts tasks' secrets in the log. No backup holds it, so keep a safe copy.
secrets_key = {_toml(directory / SECRETS_KEY)}
# Refuse connections without TLS. The master generates its own certificate.
require_tls = true
# To use certificates from your own CA instead:
# tls_cert = {_toml(directory / "cert.pem")}
# tls_key = {_toml(directory / "key.pem")}
# tls_ca = {_toml(directory / "ca.pem")}

# This address serves the web console, over HTTPS unless it is a loopback address.
{"" if console else "# "}http = {_toml(console or f"127.0.0.1:{CONSOLE_PORT}")}

# Each master backs up its own log. Copy the backups to other storage, and keep them private.
backup_dir = {_toml(plan.state_dir("backups", address))}
backup_interval_s = "1h"
backups_kept = 24

# This address serves /metrics, /health and /ready without authentication. Use "0.0.0.0:PORT" if
# Prometheus runs on another host.
{"# " if plan.is_in_place else ""}metrics = {_toml(metrics)}
# log_format = "json"
"""


def agent_config(plan: Plan) -> str:
    """Return the settings that all agents share."""
    directory = plan.config_dir()
    listen = "127.0.0.1:0" if plan.is_in_place else f"0.0.0.0:{AGENT_PORT}"
    return f"""\
# Settings of an agent. Validate a change with `quorate config check FILE`, and then restart the
# agent; its tasks keep running. docs/reference/settings.md describes every setting.

cluster = {_toml(plan.cluster)}
masters = {_toml(plan.masters)}
# Users connect to this port for logs, files and exec.
listen = {_toml(listen)}
work_dir = {_toml(plan.state_dir("agent"))}

# The agent presents this token once, and has a secret of its own from then on. After the token has
# expired, create one for further agents with `quorate token create`.
join_token_file = {_toml(directory / JOIN_TOKEN)}
# Refuse connections without TLS. The agent generates its own certificate.
require_tls = true

# By default, the agent offers the host's CPUs, memory and disk, and the ports 31000 to 32000.
# resources = "cpus:4;mem:8GiB;disk:100GiB;ports:[31000-32000]"
# Attributes serve placement constraints. The masters also use `zone` to detect a zone's outage.
# attributes = "rack:r1;zone:a"
# Tasks may weaken their isolation only with the permissions in this list.
# allow = ["user:www-data", "path:/srv/models:ro"]

# This address serves /metrics, /health and /ready without authentication. Use "0.0.0.0:PORT" if
# Prometheus runs on another host.
{"# " if plan.is_in_place else ""}metrics = "127.0.0.1:{AGENT_METRICS_PORT}"
# log_format = "json"
"""


def scheduler_config(plan: Plan, master: str) -> str:
    """Return the settings of the schedulers on one master's host."""
    ports = ", ".join(f"{kind.name} {kind.port}" for kind in KINDS.values())
    host = parse_address(master)[0]
    wildcard = "::" if ":" in host else "0.0.0.0"  # noqa: S104
    addresses = f"""\
# The HTTP APIs have these ports: {ports}.
listen = "{wildcard}"
advertise = {_toml(f"[{host}]" if ":" in host else host)}
# Each kind serves /metrics, /health and /ready without authentication, on a port from
# {SERVICES.metrics_port} upwards. Use "0.0.0.0" if Prometheus runs on another host.
metrics = "127.0.0.1"
"""
    free_ports = (
        "\n# Each API takes a free port, which commands find through the masters.\n"
        + "".join(f'[{name}]\nlisten = "127.0.0.1:0"\n' for name in KINDS)
    )
    example = """
# A table sets any flag of one kind's `serve` command.
# [cron]
# webhook = "https://hooks.example.org/cron"
"""
    return f"""\
# Settings of the schedulers. Validate a change with `quorate config check FILE`, and then restart
# them; their tasks keep running. docs/operations/schedulers.md describes this file.

masters = {_toml(plan.masters)}
# The secret of the principal {SCHEDULER}, which may run tasks in every role.
credentials = {_toml(plan.scheduler_dir / SCHEDULER_CREDENTIALS)}
# Refuse plain HTTP from other hosts. Each scheduler generates its own certificate.
require_tls = true
# Each kind runs in a process of its own.
kinds = {_toml(tuple(KINDS))}
{"" if plan.is_in_place else addresses}# log_format = "json"
{free_ports if plan.is_in_place else example}"""


def scheduler_unit(plan: Plan) -> str:
    """Return the systemd unit of the schedulers."""
    options = _SCHEDULER_STOP + ("" if plan.is_in_place else _SCHEDULER_SANDBOX)
    config = plan.scheduler_dir / SCHEDULER_CONFIG
    return _unit(SCHEDULER, plan.program, config, options, f"After={MASTER_UNIT}\n")


def master_unit(plan: Plan, address: str) -> str:
    """Return the systemd unit of one master."""
    config = plan.config_dir(address) / MASTER_CONFIG
    return _unit("master", plan.program, config, "" if plan.is_in_place else _MASTER_SANDBOX)


def agent_unit(plan: Plan) -> str:
    """Return the systemd unit of an agent."""
    return _unit(
        "agent", plan.program, plan.config_dir() / AGENT_CONFIG, _AGENT_CGROUPS, _AGENT_ORDER
    )


def _unit(daemon: str, program: str, config: Path, options: str, order: str = "") -> str:
    return f"""\
[Unit]
Description=Quorate {daemon}
Wants=network-online.target
After=network-online.target time-sync.target
{order}StartLimitIntervalSec=0

[Service]
Type=notify
ExecStart={_word(program)} {daemon} --config {_word(str(config).replace("$", "$$"))}
# SIGHUP reloads the certificates.
ExecReload=/bin/sh -c 'kill -HUP $MAINPID'
Restart=always
RestartSec=2
# A master verifies its data at each start, which takes minutes for a large log.
TimeoutStartSec=15min
# systemd restarts a daemon whose event loop is blocked for this long.
WatchdogSec=2min
{options}
[Install]
WantedBy=multi-user.target
"""


def _toml(value: str | Path | tuple[str, ...]) -> str:
    """Return a TOML string or array. The text must be printable."""
    return json.dumps(value, default=str, ensure_ascii=False)


def _word(text: str) -> str:
    """Return printable text as one word of a unit's command line."""
    text = text.replace("%", "%%")
    return _toml(text) if set(text) & set(" \"'\\;") else text
