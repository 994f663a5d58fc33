"""The lifecycle that masters and standalone members share: start, stop and leader announcements."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from types import MappingProxyType
from typing import Any, Generic, Protocol, TypeVar

import structlog

from protocol.errors import Broken
from protocol.messages.link import Leader
from protocol.parsing.addresses import parse_address
from protocol.transport.server import Server
from protocol.transport.sockets import choose_listen_host
from rlog.admin.handlers import LogRequestHandler
from rlog.admin.scheduled_backups import BackupScheduler
from rlog.apply.loop import ApplyLoop
from rlog.core.state_machine import Timestamped
from rlog.replicated_log import ReplicatedLog
from rlog.server.config import MemberConfig
from rlog.server.readiness import explain_unready

log = structlog.get_logger()


class HasOrigin(Timestamped, Protocol):
    """A state whose `origin` distinguishes its cluster from others with the same name."""

    origin: str


StateT = TypeVar("StateT", bound=HasOrigin)


class ServedMember(Generic[StateT]):
    """The base class of a member: a log, its apply loop and a server, which a subclass creates.

    `on_broken(error)` is called when the log or the state can no longer be trusted. The process
    must then exit.
    """

    http_routes: Mapping[str, Any] = MappingProxyType({})  # Further routes of the metrics listener.
    backups: BackupScheduler | None = None  # Set while the daemon's process runs the member.
    log_requests: LogRequestHandler
    _config: MemberConfig
    _log: ReplicatedLog
    _loop: ApplyLoop[StateT, Any, Any, Any, Any]
    _server: Server
    _announcement = Leader()  # The latest announcement, without origin and membership.

    @property
    def on_broken(self) -> Callable[[Broken], None]:
        return self._loop.on_broken

    @on_broken.setter
    def on_broken(self, callback: Callable[[Broken], None]) -> None:
        self._loop.on_broken = callback

    @property
    def is_leading(self) -> bool:
        """Whether this member is serving as the leader."""
        return self._loop.is_serving

    @property
    def state(self) -> StateT:
        """The applied state. On the leader it includes uncommitted entries."""
        return self._loop.state

    @property
    def replicated_log(self) -> ReplicatedLog:
        """This member's log."""
        return self._log

    @property
    def server(self) -> Server:
        """The server for connections from peers and clients."""
        return self._server

    def explain_unready(self) -> str:
        """Return why this member is not ready to serve, or "" if it is ready."""
        return explain_unready(self._log)

    async def start(self) -> None:
        """Open the log, join the cluster and start accepting connections.

        Raises: QuorateError or OSError, with a message for the operator.
        """
        self._log.membership_logger.on_members = self._announce
        self._log.on_turn, self._loop.on_answered = self._server.flush, self._committed
        self._loop.on_lead, self._loop.on_follow = self._lead, self._follow
        host, port = parse_address(self._config.listen)
        host = choose_listen_host(host, parse_address(self._config.name)[0])
        await self._loop.start()
        try:
            await self._server.start(host, port)
        except OSError:
            await self._loop.stop()
            raise

    async def stop(self) -> None:
        """Transfer the leadership if this member has it, and close the log and the server."""
        await self._loop.stop()
        await self._server.stop()

    def _committed(self) -> None:
        """Send the responses that a commit has released."""
        self._server.flush()

    def _lead(self, term: int) -> None:
        log.info(f"this {self._config.NOUN} is the leader", term=term)
        self._announcement = Leader(self._config.name, term, is_me=True)
        self._announce()

    def _follow(self, leader: str) -> None:
        log.info(
            f"this {self._config.NOUN} is a follower",
            leader=leader or "unknown",
            term=self._log.term,
        )
        self._announcement = Leader(leader, self._log.term)
        self._announce()

    def _announce(self) -> None:
        """Announce the leader and the voters on every connection."""
        self._server.announce_leader(self._build_announcement())

    def _build_announcement(self) -> Leader:
        voters = self._log.configuration.voters
        return replace(self._announcement, origin=self.state.origin, masters=voters)
