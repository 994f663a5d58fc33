"""Find settings that are valid but insecure or fragile."""

import ipaddress
from collections.abc import Iterator, Sequence
from typing import Protocol

from observability.diagnosis.results import ok, summarize, warning
from protocol.credentials import Credentials
from protocol.messages.link import LinkRole
from protocol.messages.operator import DiagnosticCheck
from protocol.parsing.addresses import parse_address
from protocol.security.tls_config import TlsConfig
from rlog.server.config import MemberConfig

UPGRADE_PAGE = "see docs/operations/upgrade.md"
# These permissions let a task act as the host's root, or read the host's secrets.
ROOT_PERMISSIONS = (
    "writable-root",
    "path:/",
    "path:/*",
    "path:/:ro",
    "path:/*:ro",
    "device:/*",
    "device:/dev/*",
    "capability:*",
    "capability:SYS_ADMIN",
    "capability:SYS_MODULE",
    "capability:SYS_RAWIO",
    "capability:DAC_OVERRIDE",
    "capability:DAC_READ_SEARCH",
    "user:*",
)


class AgentSettings(Protocol):
    """The settings of an agent that the checks read. This package cannot import the agent."""

    @property
    def insecure(self) -> bool: ...
    @property
    def credentials(self) -> str: ...
    @property
    def backend(self) -> str: ...
    @property
    def allow(self) -> Sequence[str]: ...
    @property
    def fetch_blocked(self) -> Sequence[str]: ...
    @property
    def image_plain_registries(self) -> Sequence[str]: ...


def is_loopback(address: str) -> bool:
    """Return whether only this host can reach a `host:port`."""
    host = parse_address(address, 0)[0]
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host.lower() == "localhost"


def check_transport(config: TlsConfig, *, is_insecure: bool) -> DiagnosticCheck:
    """Check that a daemon authenticates and encrypts every connection."""
    if is_insecure:
        text = "authentication is off, so every client has full access"
        return warning("security", text, "remove `insecure`; `quorate init` writes secure settings")
    if config.disable_tls:
        return warning("security", "traffic is not encrypted", "remove `disable_tls`")
    if not config.require_tls:
        remedy = f"set `require_tls = true` once every peer is upgraded; {UPGRADE_PAGE}"
        return warning("security", "peers without TLS are accepted", remedy)
    return ok("security", "authentication and TLS are required")


def check_member_settings(config: MemberConfig) -> Iterator[DiagnosticCheck]:
    """Check the settings of a master or of a member of a standalone log."""
    yield check_transport(config, is_insecure=config.insecure)
    if not config.backup_dir:
        yield warning("backups", "no backups are scheduled", "set `backup_dir`")


def check_master_credentials(credentials: Credentials) -> Iterator[DiagnosticCheck]:
    """Find entries that are exempt from the rules although agents or frameworks may use them."""
    shared = [
        name
        for name in credentials.principals
        if credentials.may(name, LinkRole.REPLICA)
        and (credentials.may(name, LinkRole.AGENT) or credentials.may(name, LinkRole.FRAMEWORK))
    ]
    if shared:
        yield warning(
            "identity",
            f"no rule restricts these principals, which may act as masters: {summarize(shared)}",
            f"give the masters a secret of their own, and remove these entries; {UPGRADE_PAGE}",
        )


def check_agent_settings(config: AgentSettings) -> Iterator[DiagnosticCheck]:
    """Check the settings of an agent."""
    assert isinstance(config, TlsConfig)
    yield check_transport(config, is_insecure=config.insecure)
    if config.credentials:
        yield warning(
            "identity",
            "the agent has a credentials file, whose secrets root on its host can use",
            f"join with a token, and then remove `credentials`; {UPGRADE_PAGE}",
        )
    if config.backend == "process":
        yield warning("isolation", "tasks are not isolated or limited", "remove `backend`")
    if broad := [each for each in config.allow if each in ROOT_PERMISSIONS]:
        yield warning(
            "permissions",
            f"`allow` has {', '.join(broad)}, with which a task can escape its isolation",
            "allow only the users, paths, devices and capabilities that tasks need",
        )
    if not config.fetch_blocked:
        yield warning(
            "fetcher",
            "tasks can make the agent fetch from its own host and from cloud metadata services",
            "remove `fetch_blocked` to restore its default",
        )
    if config.image_plain_registries:
        yield warning(
            "registries",
            f"images are pulled over plain HTTP from {', '.join(config.image_plain_registries)}",
            "serve the registry over HTTPS, and name its CA in `fetch_ca_file`",
        )
