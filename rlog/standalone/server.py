"""One member of a log by itself, assembled: its log, its loop, its server and who is let in."""

import importlib.metadata
import random
from collections.abc import Callable
from functools import partial

from protocol.credentials import Credentials, load_credentials
from protocol.errors import Malformed
from protocol.messages.link import Leader, LinkRole
from protocol.security.handshake import LinkIdentity
from protocol.transport.connection import Peer
from protocol.transport.server import Server
from rlog.admin.handlers import DeskReceiver, LogDesk, list_members
from rlog.admin.log_stream import LogCopier
from rlog.admin.membership import Roster
from rlog.apply.loop import Loop
from rlog.kv.commands import SpaceTouched
from rlog.metrics_hooks import LogHooks, LoopHooks, NullLogHooks, NullLoopHooks
from rlog.replicated_log import ReplicatedLog
from rlog.server.kv_handlers import SpaceReceiver
from rlog.server.serving import ServedMember
from rlog.snapshots.dump import Dumper
from rlog.standalone.config import StandaloneConfig
from rlog.standalone.core.state import State
from rlog.standalone.state_machine import LoneRegistrar
from rlog.storage.writer import LogWriter

VERSION = importlib.metadata.version("quorate")


class KeeperReceiver:
    """Receives from those who keep something: every request is about a space."""

    def __init__(self, spaces: SpaceReceiver) -> None:
        self._spaces = spaces

    def connected(self, peer: Peer) -> None:
        return

    def disconnected(self, peer: Peer, reason: str) -> None:
        self._spaces.disconnected(peer)

    def leader_changed(self, peer: Peer, leader: Leader) -> None:
        raise Malformed("a keeper does not know who leads")

    def received(self, peer: Peer, payload: bytes, epoch: int) -> None:
        """Take one request. Raises: Malformed."""
        self._spaces.received(peer, payload)


class LoneMember(ServedMember[State]):
    """A member that serves keepers while it leads, and operators always."""

    def __init__(
        self,
        config: StandaloneConfig,
        clock_ns: Callable[[], int],
        rng: random.Random,
        probes: tuple[LoopHooks, LogHooks] | None = None,
        dumper: Dumper | None = None,
        pen: LogWriter | None = None,
    ) -> None:
        """`dumper` writes snapshots down; without one it is done inline. `pen` writes the journal.

        Raises CredentialsError when the credentials cannot be used.
        """
        loop_probe, log_probe = probes or (NullLoopHooks(), NullLogHooks())
        self._config = config
        credentials = (
            Credentials.insecure() if config.insecure else load_credentials(config.credentials)
        )
        principal = config.principal or credentials.principal_for(LinkRole.REPLICA)
        identity = LinkIdentity(
            LinkRole.REPLICA, config.name, principal, credentials, config.cluster
        )
        log_config = config.log
        self._log = ReplicatedLog(log_config, identity, rng, log_probe, dumper, pen)
        registrar = LoneRegistrar(
            config.space_limits, lambda: self._log.cluster_id, self._log.slowest
        )
        self._loop = Loop(registrar, self._log, self._perform, clock_ns, loop_probe)
        self._spaces = SpaceReceiver(
            self._loop.submit,
            self._loop.query,
            self._say,
            config.requests_per_s_max,
            config.operations_per_s_max,
        )
        roster = Roster(log_config, self._log)
        desk = LogDesk(
            partial(list_members, self._log, roster, VERSION),
            roster.begin,
            LogCopier(self._log, config.cluster, clock_ns),
        )
        self._server = Server(
            config.server(credentials),
            {
                LinkRole.KEEPER: KeeperReceiver(self._spaces),
                LinkRole.OPERATOR: DeskReceiver(desk),
                LinkRole.REPLICA: self._log.receiver,
            },
            self._log.admit,
        )

    def _perform(self, effect: SpaceTouched) -> None:
        self._spaces.touched(effect.space)

    def _say(self, peer: Peer, content: bytes) -> None:
        peer.send(content, self._loop.epoch)

    def _follow(self, leader: str) -> None:
        self._spaces.deposed()
        super()._follow(leader)
