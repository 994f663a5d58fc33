"""Implementation of `quorate doctor`: choose the checks for this host and for the cluster."""

import os
import socket
from collections.abc import Sequence
from pathlib import Path

from agent.config import AgentConfig
from agent.paths import Paths
from master.config import MasterConfig
from observability.diagnosis.refused_agents import check_refusal_file
from observability.diagnosis.results import ok, warning
from protocol.support.version import program_version
from quorate.cli.client import run
from quorate.cli.commands.deploy import host_checks
from quorate.cli.commands.deploy.cluster_checks import check_cluster
from quorate.cli.commands.deploy.config_check import DAEMONS, Config, check_file
from quorate.cli.commands.deploy.kernel_checks import check_kernel
from quorate.cli.commands.deploy.plan import CONFIG_ROOT, SCHEDULER
from quorate.cli.commands.deploy.report import Report
from quorate.cli.options import FindTarget
from quorate.cli.target import MisuseError


def examine(find_target: FindTarget, files: Sequence[str], only: str) -> list[Report]:
    """Run the checks. `only` is host, cluster or empty. Raises: CommandError."""
    reports = [] if only == "cluster" else _examine_host(files or find_config_files(CONFIG_ROOT))
    if only == "host":
        return reports
    try:
        target = find_target()
    except MisuseError as problem:
        if only or not str(problem).startswith("no credentials"):
            raise
        remedy = "run `quorate login`, pass --masters and --credentials, or pass --only host"
        skipped = warning("connection", "the cluster was not checked: no credentials", remedy)
        return [*reports, Report("cluster", [skipped])]
    return [*reports, *run(check_cluster(target))]


def find_config_files(root: Path) -> list[str]:
    """Return the daemons' files in the usual places, as far as this user can see them."""
    paths = [
        place / f"{name}.toml" for name in (*DAEMONS, SCHEDULER) for place in (root, root / name)
    ]
    return [str(path) for path in paths if os.path.isfile(path)]


def _examine_host(files: Sequence[str]) -> list[Report]:
    checked = [check_file(path, probes=True) for path in files]
    configs: list[Config] = [config for config, _ in checked if config is not None]
    if not configs:  # The host may be meant for either daemon.
        configs = [MasterConfig(), AgentConfig()]
    checks = [
        ok("version", f"quorate {program_version()}"),
        host_checks.check_clock(),
        host_checks.check_descriptor_limit(),
    ]
    devices = set()
    for config in configs:
        directory = config.work_dir if isinstance(config, AgentConfig) else config.data_dir
        existing = host_checks.find_existing(directory)
        if (device := os.stat(existing).st_dev) not in devices:
            devices.add(device)
            checks += host_checks.check_disk(directory)
        if isinstance(config, AgentConfig):
            checks += check_kernel(existing)
            checks += check_refusal_file(Paths(config.work_dir).refusal)
    return [Report(f"host {socket.gethostname()}", checks), *(report for _, report in checked)]
