"""Implementation of `quorate config check`: validate settings and the files that they name."""

import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import UTC, datetime
from typing import TypeAlias

from agent import config as agent_config
from agent.config import AgentConfig
from agent.paths import Paths
from agent.rpc.join import AgentIdentity
from master import config as master_config
from master.config import MasterConfig
from observability.diagnosis.certificates import check_certificates
from observability.diagnosis.results import error, ok, warning
from observability.diagnosis.settings import (
    check_agent_settings,
    check_master_credentials,
    check_member_settings,
)
from protocol.credentials import CredentialsError, load_credentials
from protocol.messages.link import LinkRole
from protocol.messages.operator import DiagnosticCheck
from protocol.parsing.text_files import FileError, read_toml
from protocol.security.bootstrap import load_bootstrap
from protocol.security.secrets_key import SecretsKeyError, load_key_file
from protocol.support.library_logging import silence_logging
from protocol.support.settings import ConfigError
from quorate.cli.commands.deploy.plan import SCHEDULER
from quorate.cli.commands.deploy.report import Report
from quorate.cli.target import MisuseError
from quorate.schedulers.config import is_scheduler_config
from rlog.server.config import MemberConfig
from rlog.standalone import config as standalone_config

Config: TypeAlias = MemberConfig | AgentConfig
Loader: TypeAlias = Callable[[str, Mapping[str, object], Sequence[str]], Config]

DAEMONS: dict[str, Loader] = {
    "master": master_config.load_config,
    "agent": agent_config.load_config,
    "rlog": standalone_config.load_config,
}
SETTINGS_REMEDY = "correct the setting; docs/reference/settings.md describes each one"
FILES_REMEDY = "correct the file or its path; if it is on another host, pass --skip-files"


def check_file(
    path: str,
    daemon: str = "",
    settings: Sequence[str] = (),
    *,
    reads_files: bool = True,
    probes: bool = False,
) -> tuple[Config | None, Report]:
    """Return a file's settings, or None if they are not valid, and the results of the checks.

    The schedulers' file yields no settings. With `probes`, its replicas must also be running.
    """
    silence_logging()
    try:
        keys = read_toml(path)
    except FileError as problem:
        remedy = "give the path of a readable TOML file"
        return None, Report(path, [error("settings", str(problem), remedy)])
    daemon = daemon or infer_daemon(path, list(keys))
    subject = f"{path} (quorate {daemon})"
    if daemon == SCHEDULER:
        # The import loads all schedulers, which other files do not need.
        from quorate.cli.commands.deploy.scheduler_file import check_scheduler_file

        if settings:
            raise MisuseError(f"--set does not apply to {path}; `quorate scheduler` has no --set")
        found = check_scheduler_file(path, FILES_REMEDY, reads_files=reads_files, probes=probes)
        return None, Report(subject, list(found))
    try:
        config = DAEMONS[daemon](path, {}, settings)
    except ConfigError as problem:
        text = str(problem).removeprefix(f"{path}: ")
        return None, Report(subject, [error("settings", text, SETTINGS_REMEDY)])
    checks = [ok("settings", "the settings are valid")]
    if isinstance(config, AgentConfig):
        checks += check_agent_settings(config)
    else:
        checks += check_member_settings(config)
        if (count := len(config.peers)) and count % 2 == 0:
            text = f"{count} members tolerate no more failures than {count - 1}"
            checks.append(warning("quorum", text, "list an odd number of `peers`"))
    if reads_files:
        checks += _check_files(config)
    return config, Report(subject, checks)


def infer_daemon(path: str, keys: Sequence[str]) -> str:
    """Return the daemon that knows the most of a file's keys. The file's name breaks a tie."""
    if is_scheduler_config(keys) or os.path.basename(path).startswith(SCHEDULER):
        return SCHEDULER
    kinds = {
        "master": MasterConfig,
        "agent": AgentConfig,
        "rlog": standalone_config.StandaloneConfig,
    }

    def fit(daemon: str) -> tuple[int, bool]:
        known = sum(key in kinds[daemon].__struct_fields__ for key in keys)
        return known, daemon in os.path.basename(path).lower()

    return max(kinds, key=fit)


def _check_files(config: Config) -> Iterator[DiagnosticCheck]:
    problems = config.tls_file_problems()
    if not problems:
        yield from check_certificates(config, datetime.now(UTC))
    try:
        if isinstance(config, AgentConfig):
            AgentIdentity(config, Paths(config.work_dir))
        else:
            yield from _check_member_files(config)
    except (ConfigError, CredentialsError) as problem:
        problems.append(str(problem))
    except OSError as problem:
        problems.append(f"{problem.filename}: {problem.strerror}")
    for key in ("data_dir", "backup_dir", "work_dir", "secrets_dir"):
        directory = getattr(config, key, "")
        if os.path.lexists(directory) and not os.path.isdir(directory):
            problems.append(f"{key}: {directory} is not a directory")
    for text in problems:
        yield error("files", text, FILES_REMEDY)
    if not problems:
        yield ok("files", "the files that the settings name are valid")


def _check_member_files(config: MemberConfig) -> Iterator[DiagnosticCheck]:
    """Raises: ConfigError, CredentialsError."""
    if config.credentials:
        credentials = load_credentials(config.credentials)
        principal = config.principal or credentials.principal_for(LinkRole.REPLICA)
        if not credentials.may(principal, LinkRole.REPLICA):
            raise ConfigError(
                f"principal: {config.credentials} has no {principal} with the role replica"
            )
        if isinstance(config, MasterConfig):
            yield from check_master_credentials(credentials)
    if isinstance(config, MasterConfig) and config.bootstrap:
        load_bootstrap(config.bootstrap)
    if isinstance(config, MasterConfig) and config.secrets_key:
        try:
            load_key_file(config.secrets_key)
        except SecretsKeyError as problem:
            raise ConfigError(f"secrets_key: {problem}") from None
