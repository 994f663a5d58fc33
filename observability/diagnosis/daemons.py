"""Answer the operator request `Diagnose` in a running master, standalone member or agent."""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Protocol, runtime_checkable

from observability.diagnosis.certificates import check_certificates
from observability.diagnosis.refused_agents import check_refused_agents
from observability.diagnosis.results import error, ok, summarize, warning
from observability.diagnosis.settings import (
    AgentSettings,
    check_agent_settings,
    check_master_credentials,
    check_member_settings,
)
from protocol.messages.operator import Diagnosis, DiagnosticCheck
from protocol.security.tls_config import TlsConfig
from protocol.support.text import count_of
from protocol.support.version import program_version
from protocol.transport.server import Server

if TYPE_CHECKING:  # An agent does not load the Raft implementation.
    from rlog.admin.scheduled_backups import BackupScheduler
    from rlog.server.config import MemberConfig
    from rlog.server.serving import ServedMember

VERSION = program_version()  # Read at start, because an upgrade replaces the files.


@runtime_checkable
class HasOwnChecks(Protocol):
    """A kind of member with checks that need its state."""

    def diagnose(self) -> Iterable[DiagnosticCheck]: ...


def diagnose_member(member: ServedMember[Any], config: MemberConfig, call: int) -> Diagnosis:
    """Return the checks of a master or of a member of a standalone log."""
    checks = [*check_member_settings(config), *_check_server(config, member.server)]
    if config.NOUN == "master":
        checks += check_master_credentials(member.server.credentials)
        checks += check_refused_agents(member.server.refused_agents.recent(time.monotonic()))
    if isinstance(member, HasOwnChecks):
        checks += member.diagnose()
    if reason := member.explain_unready():
        checks.append(
            warning("readiness", reason, "see `quorate master list` and the member's log")
        )
    if config.backup_dir and member.backups is not None:
        checks.append(check_backups(member.backups, time.time_ns()))
    return _respond(call, checks)


def diagnose_agent(config: AgentSettings, server: Server, call: int) -> Diagnosis:
    """Return the checks of an agent."""
    assert isinstance(config, TlsConfig)
    return _respond(call, [*check_agent_settings(config), *_check_server(config, server)])


def check_backups(backups: BackupScheduler, now_ns: int) -> DiagnosticCheck:
    """Check that scheduled backups succeed."""
    directory, interval_s, _ = backups.policy
    if backups.error:
        remedy = f"make sure that the daemon can write to {directory} and that it has free space"
        return error("backups", f"the latest backup failed: {backups.error}", remedy)
    if not backups.newest_ns:
        return ok("backups", "the first backup is taken as soon as the member is ready")
    taken = datetime.fromtimestamp(backups.newest_ns / 1e9, UTC).strftime("%Y-%m-%d %H:%M UTC")
    text = f"the newest backup is from {taken}"
    if now_ns - backups.newest_ns > (2 * interval_s + 60) * 1e9:
        return warning("backups", text, "backups pause while a member has no leader; restore one")
    return ok("backups", text)


def _check_server(config: TlsConfig, server: Server) -> Iterator[DiagnosticCheck]:
    served = b"" if server.tls is None else server.tls.current.der
    yield from check_certificates(config, datetime.now(UTC), served)
    plain = [peer for peer in server.open_peers if not peer.is_encrypted]
    if plain and not config.disable_tls:
        names = [f"{peer.role.name.lower()} {peer.name} at {peer.host}" for peer in plain]
        yield warning(
            "connections",
            f"{count_of(len(plain), 'connection')} without TLS: {summarize(names)}",
            "upgrade and restart these peers before you set `require_tls`",
        )


def _respond(call: int, checks: Iterable[DiagnosticCheck]) -> Diagnosis:
    return Diagnosis(call, time.time_ns(), VERSION, tuple(checks))
