"""The text of the configuration files and systemd units that `quorate init` writes."""

import json
from pathlib import Path

from protocol.parsing.addresses import parse_address
from quorate.cli.commands.deploy.plan import (
    AGENT_METRICS_PORT,
    AGENT_PORT,
    MASTER_METRICS_PORT,
    Plan,
)

MASTER_CONFIG, MASTER_UNIT = "master.toml", "quorate-master.service"
MASTER_CREDENTIALS, BOOTSTRAP = "master.credentials", "bootstrap.json"
AGENT_CONFIG, AGENT_UNIT, JOIN_TOKEN = "agent.toml", "quorate-agent.service", "join-token"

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
    metrics = f"127.0.0.1:{MASTER_METRICS_PORT}"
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
# Verifiers of the first administrator and join token, which are applied once.
bootstrap = {_toml(directory / BOOTSTRAP)}
# Refuse connections without TLS. The master generates its own certificate.
require_tls = true
# To use certificates from your own CA instead:
# tls_cert = {_toml(directory / "cert.pem")}
# tls_key = {_toml(directory / "key.pem")}
# tls_ca = {_toml(directory / "ca.pem")}

# This address serves the web console, over HTTPS unless it is a loopback address.
# http = "0.0.0.0:5050"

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
# The daemon verifies its data at each start, which takes minutes for a large log.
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
