"""Assemble a member of a standalone log from its log, apply loop, server and receivers."""

import random
from collections.abc import Callable
from functools import partial

from protocol.credentials import Credentials, load_credentials
from protocol.errors import Malformed
from protocol.messages.link import Leader, LinkRole
from protocol.security.handshake import LinkIdentity
from protocol.support.version import program_version
from protocol.transport.connection import Peer
from protocol.transport.server import Server
from rlog.admin.handlers import LogOperatorReceiver, LogRequestHandler, list_members
from rlog.admin.log_stream import LogCopier
from rlog.admin.membership import MembershipManager
from rlog.admin.private_values import PrivateCopier
from rlog.apply.loop import ApplyLoop
from rlog.kv.commands import SpaceTouched
from rlog.metrics_hooks import LogHooks, LoopHooks, NullLogHooks, NullLoopHooks
from rlog.replicated_log import ReplicatedLog
from rlog.server.kv_handlers import SpaceReceiver
from rlog.server.serving import ServedMember
from rlog.snapshots.dump import Dumper
from rlog.standalone.config import StandaloneConfig
from rlog.standalone.core.state import State
from rlog.standalone.state_machine import StandaloneStateMachine
from rlog.storage.writer import LogWriter

VERSION = program_version()


class StateClientReceiver:
    """Receive connections with the role `keeper`, which carry only key-value requests."""

    def __init__(self, spaces: SpaceReceiver) -> None:
        self._spaces = spaces

    def connected(self, peer: Peer) -> None:
        return

    def disconnected(self, peer: Peer, reason: str) -> None:
        self._spaces.disconnected(peer)

    def leader_changed(self, peer: Peer, leader: Leader) -> None:
        raise Malformed("a key-value client must not send leader announcements")

    def received(self, peer: Peer, payload: bytes, epoch: int) -> None:
        """Handle one request. Raises: Malformed."""
        self._spaces.received(peer, payload)


class StandaloneMember(ServedMember[State]):
    """A member that serves key-value clients while it is the leader, and operators at all times."""

    def __init__(
        self,
        config: StandaloneConfig,
        clock_ns: Callable[[], int],
        rng: random.Random,
        hooks: tuple[LoopHooks, LogHooks] | None = None,
        dumper: Dumper | None = None,
        writer: LogWriter | None = None,
    ) -> None:
        """`dumper` writes snapshots (by default inline), and `writer` writes the log to disk.

        Raises: CredentialsError if the credentials are unusable.
        """
        loop_hooks, log_hooks = hooks or (NullLoopHooks(), NullLogHooks())
        self._config = config
        credentials = config.secure(
            Credentials.insecure() if config.insecure else load_credentials(config.credentials)
        )
        principal = config.principal or credentials.principal_for(LinkRole.REPLICA)
        identity = LinkIdentity(
            LinkRole.REPLICA, config.name, principal, credentials, config.cluster
        )
        log_config = config.log
        self._log = ReplicatedLog(log_config, identity, rng, log_hooks, dumper, writer)
        machine = StandaloneStateMachine(
            config.space_limits, lambda: self._log.cluster_id, self._log.slowest
        )
        self._loop = ApplyLoop(machine, self._log, self._perform, clock_ns, loop_hooks)
        self._spaces = SpaceReceiver(
            self._loop.submit,
            self._loop.query,
            self._send,
            config.requests_per_s_max,
            config.operations_per_s_max,
        )
        membership = MembershipManager(log_config, self._log)
        handler = self.log_requests = LogRequestHandler(
            partial(list_members, self._log, membership, VERSION),
            membership.begin,
            PrivateCopier(
                LogCopier(self._log, config.cluster, clock_ns),
                machine,
                lambda: self.state.spaces,
                credentials,
                LinkRole.KEEPER,
            ),
        )
        self._server = Server(
            config.server(credentials),
            {
                LinkRole.KEEPER: StateClientReceiver(self._spaces),
                LinkRole.OPERATOR: LogOperatorReceiver(handler),
                LinkRole.REPLICA: self._log.receiver,
            },
            self._log.admit,
        )

    def _perform(self, effect: SpaceTouched) -> None:
        self._spaces.touched(effect.space)

    def _send(self, peer: Peer, content: bytes) -> None:
        peer.send(content, self._loop.epoch)

    def _follow(self, leader: str) -> None:
        self._spaces.deposed()
        super()._follow(leader)
