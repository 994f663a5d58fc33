"""The agent's session with the leading master: registration and outgoing messages."""

import asyncio
import random
from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial

import structlog

from agent.metrics_hooks import AgentHooks
from agent.rpc.content_client import ContentClient
from agent.rpc.grant_verifier import GrantVerifier
from agent.rpc.secret_client import SecretClient
from protocol.codecs.agent import decode_agent_message, encode_agent_message
from protocol.messages.agent import (
    AgentMessage,
    AgentRefused,
    AgentRegistered,
    AgentUsage,
    ContentFetched,
    PassedNote,
    RegisterAgent,
    RevokeGrants,
    SecretFetched,
    StatusUpdates,
    VolumeReport,
    VolumeReports,
)
from protocol.messages.values import TaskStatus
from protocol.model.ids import task_key
from protocol.model.status_details import measure_details, without_details
from protocol.model.task import TERMINAL
from protocol.model.task_digest import TASKS_DIFFER, digest_tasks
from protocol.resources import EMPTY, Resources
from protocol.security.handshake import WRONG_SECRET, LinkIdentity
from protocol.transport.connection import Peer
from protocol.transport.master_connections import MasterConnections
from protocol.transport.reconnecting_client import ConnectionTimeouts

log = structlog.get_logger()

REGISTRATION_RETRY_S = 10.0  # An unanswered or refused registration is retried after this time.
STATUSES_PER_MESSAGE = 256  # Well below the frame size limit.
DETAILS_BYTES_PER_MESSAGE = 128 << 10  # A master records this much in one decision.
GONE = "AGENT_GONE"  # The only refusal reason that is permanent.
# After a restart or reboot, this refusal lasts only until the old connection times out.
ID_IN_USE, ID_IN_USE_RETRY_S = "AGENT_ID_IN_USE", 2.0
REVOKED = "REVOKED"  # A master closes the connection of a removed principal with this code.
REJOIN_FIRST_S, REJOIN_MAX_S = 0.25, 5.0


class Session:
    """Keeps connections to all masters and exchanges messages with the leader once registered.

    The owner sets these callbacks:
    - `on_leader()`: a registration must be sent.
    - `on_led(is_led)`: a leader accepted the agent, or the leader was lost.
    - `on_accepted()`: a leader accepted the agent's secret.
    - `on_revoked()`: the leader closed the connection because the secret is no longer valid.
    - `on_gone()`: the master marked this agent as gone.
    - `on_message(message, size_bytes)`: any other message arrived.

    If the owner sets `join`, it is awaited before the first connection and returns the identity.
    `rejoin` is awaited repeatedly from a refusal of the secret until a leader is found. It returns
    a new identity, or None to keep the present one.
    """

    def __init__(
        self,
        masters: tuple[str, ...],
        identity: LinkIdentity,
        rng: random.Random,
        timeouts: ConnectionTimeouts,
        hooks: AgentHooks,
        *,
        origin: str = "",
    ) -> None:
        """If `origin` is set, masters of other clusters are ignored whatever their epoch is."""
        self.is_registered = False
        self._busy_ports = EMPTY
        self.is_host_stopping = False
        self._usage = AgentUsage()  # The last report.
        self.on_leader: Callable[[], None] = lambda: None
        self.on_gone: Callable[[], None] = lambda: None
        self.on_led: Callable[[bool], None] = lambda is_led: None
        self.on_message: Callable[[AgentMessage, int], None] = lambda message, size_bytes: None
        self.join: Callable[[], Awaitable[LinkIdentity]] | None = None
        self.rejoin: Callable[[], Awaitable[LinkIdentity | None]] | None = None
        self.on_accepted: Callable[[], None] = lambda: None
        self.on_revoked: Callable[[], None] = lambda: None
        self.grants = GrantVerifier(identity.name)
        self.secrets = SecretClient(self._request)
        self.contents = ContentClient(self._request)
        self._joining: asyncio.Task[None] | None = None
        self._is_stopped = False
        self._agent_id = identity.name
        self._instance = rng.randrange(1, 2**63)
        self._hooks = hooks
        self._make_connections = partial(
            MasterConnections, masters, receiver=self, rng=rng, timeouts=timeouts, origin=origin
        )
        self._connections = self._make_connections(identity)
        self._peer: Peer | None = None
        self._epoch = 0
        self._may_send_digest = False
        self._retry_timer: asyncio.TimerHandle | None = None

    @property
    def origin(self) -> str:
        """The identity of the masters' cluster, or "" until a master is found."""
        return self._connections.origin

    @property
    def local_hosts(self) -> list[str]:
        """The local IP addresses of the open connections, starting with that to the leader."""
        return self._connections.local_hosts

    def start(self) -> None:
        """Start connecting to the masters."""
        self.on_led(False)
        if self.join is None:
            self._connections.start()
        else:
            self._joining = asyncio.create_task(self._start_after(self.join))

    async def _start_after(self, join: Callable[[], Awaitable[LinkIdentity]]) -> None:
        self._connections = self._make_connections(await join())
        self._connections.start()

    async def _rejoin(self, rejoin: Callable[[], Awaitable[LinkIdentity | None]]) -> None:
        delay_s = REJOIN_FIRST_S
        while self._peer is None:
            if identity := await rejoin():
                await self._connections.stop()
                self._connections = self._make_connections(identity, origin=self.origin)
                self._connections.start()
            await asyncio.sleep(delay_s)
            delay_s = min(2 * delay_s, REJOIN_MAX_S)

    async def stop(self) -> None:
        """Close all connections."""
        self._is_stopped = True
        self._cancel_retry()
        if self._joining is not None:
            self._joining.cancel()
            await asyncio.wait([self._joining])
        await self._connections.stop()

    def register(self, registration: RegisterAgent) -> None:
        """Send a registration, and retry if the master does not answer.

        The first registration with a leader has a digest in place of the tasks, if possible.
        """
        if self._peer is None:
            return
        tasks = registration.tasks
        digest = _digest_of(tasks) if self._may_send_digest else b""
        self._may_send_digest = False
        is_encrypted = self._peer.is_encrypted  # The key would let an eavesdropper sign grants.
        registration = replace(
            registration,
            tasks=() if digest else tasks,
            tasks_digest=digest,
            busy_ports=self._busy_ports,
            instance=self._instance,
            grant_key=self.grants.key if is_encrypted else b"",
            clock_ns=self.grants.now_ns() if is_encrypted else 0,
        )
        content = encode_agent_message(registration)
        if len(content) > self._peer.payload_bytes_max:
            content = encode_agent_message(without_texts(registration))
        log.info("registering", master=self._peer.name, epoch=self._epoch, tasks=len(tasks))
        self._peer.send(content, self._epoch)
        self._peer.flush()  # The leader can start even if this event-loop iteration is long.
        self.reregister_after(REGISTRATION_RETRY_S)

    def reregister_after(self, delay_s: float) -> None:
        """Register again after a delay, which makes the master resend its pending requests."""
        self._cancel_retry()
        loop = asyncio.get_running_loop()
        self._retry_timer = loop.call_later(delay_s, self._request_registration)

    def send_statuses(self, statuses: Sequence[TaskStatus]) -> None:
        """Send status updates if registered and not backlogged. The core retries dropped ones."""
        if not self.is_registered or self._peer is None or not self._peer.is_writable:
            return
        sent = details_bytes = 0
        for part, size_bytes in _split(statuses):
            if details_bytes > DETAILS_BYTES_PER_MESSAGE and not self._peer.is_writable:
                break  # Executors' data could overflow the send buffer.
            self._peer.send(encode_agent_message(StatusUpdates(part)), self._epoch)
            sent, details_bytes = sent + len(part), details_bytes + size_bytes
        self._hooks.statuses_sent(sent)

    def send_reports(self, reports: Sequence[VolumeReport]) -> None:
        """Send volume reports. If they are dropped, the master repeats its request."""
        if self.is_registered and self._peer is not None and self._peer.is_writable:
            self._peer.send(encode_agent_message(VolumeReports(tuple(reports))), self._epoch)

    def send_framework_message(self, note: PassedNote) -> None:
        """Forward an executor's framework message. It is dropped if there is no leader."""
        if self.is_registered and self._peer is not None and self._peer.is_writable:
            self._peer.send(encode_agent_message(note), self._epoch)

    def send_usage(self, usage: AgentUsage) -> bool:
        """Send a usage report and return whether it was sent. The next one replaces a lost one."""
        usage = self._usage = replace(
            usage, busy_ports=self._busy_ports, is_host_stopping=self.is_host_stopping
        )
        if not self.is_registered or self._peer is None or not self._peer.is_writable:
            return False
        if self._peer.is_encrypted:
            usage = replace(usage, clock_ns=self.grants.now_ns())
        self._peer.send(encode_agent_message(usage), self._epoch)
        return True

    def report_host_shutdown(self) -> None:
        """Tell the leader to send no more tasks, now and in later usage reports."""
        self.is_host_stopping = True
        self.send_usage(replace(self._usage, is_repeat=True))

    def _request(self, request: AgentMessage) -> bool:
        if not self.is_registered or self._peer is None or not self._peer.is_writable:
            return False
        self._peer.send(encode_agent_message(request), self._epoch)
        return True

    def report_busy_ports(self, ports: Resources) -> None:
        """Report the ports that other programs hold, now and in later reports and registrations."""
        self._busy_ports = ports
        self.send_usage(replace(self._usage, is_repeat=True))

    # Callbacks of the master connections.

    def leader_found(self, peer: Peer, epoch: int) -> None:
        """Register with the new leader."""
        self._peer, self._epoch = peer, epoch
        self.on_accepted()
        self._may_send_digest = peer.announcement.accepts_digest
        self._request_registration()

    def leader_lost(self) -> None:
        """Stop sending until a new leader is found. Tasks keep running."""
        was_registered, self.is_registered = self.is_registered, False
        if self._peer is not None and self._peer.refusal and self._peer.refusal.code == REVOKED:
            self.on_revoked()
        self._peer = None
        self._cancel_retry()
        if was_registered:
            log.info("leading master lost", epoch=self._epoch)
            self.on_led(False)
            self._hooks.registered(0)

    def received(self, payload: bytes, epoch: int) -> None:
        """Dispatch a message from the leader.

        Raises: Malformed.
        """
        message = decode_agent_message(payload)
        if isinstance(message, AgentRegistered):
            self._on_registered(message)
        elif isinstance(message, SecretFetched):
            self.secrets.received(message)
            return
        elif isinstance(message, ContentFetched):
            self.contents.received(message)
            return
        elif isinstance(message, RevokeGrants):
            self.grants.revoke(message.principal)
            return
        elif isinstance(message, AgentRefused) and message.reason == TASKS_DIFFER:
            self._cancel_retry()
            self._request_registration()
            return
        elif isinstance(message, AgentRefused):
            log.error("agent refused", reason=message.reason, text=message.text)
            self.is_registered = False
            is_in_use = message.reason == ID_IN_USE
            self.reregister_after(ID_IN_USE_RETRY_S if is_in_use else REGISTRATION_RETRY_S)
            if message.reason == GONE:
                self.on_gone()
            return
        self.on_message(message, len(payload))

    def refused(self, address: str, code: str, text: str) -> None:
        """Try to join again if the secret was refused. The connection logs and retries itself."""
        is_joining = self._joining is not None and not self._joining.done()
        if code == WRONG_SECRET and self.rejoin and not is_joining and not self._is_stopped:
            self._joining = asyncio.create_task(self._rejoin(self.rejoin))

    def _on_registered(self, message: AgentRegistered) -> None:
        if message.agent_id != self._agent_id:
            log.error("the master registered a different agent id", name=message.agent_id)
            return
        self._cancel_retry()
        self.secrets.is_served = message.serves_secrets
        if not self.is_registered:
            log.info("registered", epoch=self._epoch)
            self._hooks.registered(self._epoch)
            self.on_led(True)
        self.is_registered = True

    def _request_registration(self) -> None:
        self._retry_timer = None
        if self._peer is not None:
            self.on_leader()

    def _cancel_retry(self) -> None:
        if self._retry_timer is not None:
            self._retry_timer.cancel()
            self._retry_timer = None


def without_texts(registration: RegisterAgent) -> RegisterAgent:
    """Remove the tasks' messages and details, so that the registration fits into one frame.

    A status that had details loses its number, so the master waits for the complete one.
    """
    tasks = tuple(
        replace(
            without_details(task),
            message="",
            sequence=0 if measure_details(task) else task.sequence,
        )
        for task in registration.tasks
    )
    return replace(registration, tasks=tasks)


def _digest_of(tasks: Sequence[TaskStatus]) -> bytes:
    """Return the tasks' digest, or b"" if there are none or one has ended and cannot match."""
    if not tasks or any(task.state in TERMINAL for task in tasks):
        return b""
    return digest_tasks(
        (task_key(task.framework_id, task.task_id), task.launch, task.sequence) for task in tasks
    )


def _split(statuses: Sequence[TaskStatus]) -> Iterator[tuple[tuple[TaskStatus, ...], int]]:
    """Yield the statuses of each message, and the size of their details in bytes."""
    part: list[TaskStatus] = []
    size_bytes = 0
    for status in statuses:
        part.append(status)
        size_bytes += measure_details(status)
        if len(part) == STATUSES_PER_MESSAGE or size_bytes > DETAILS_BYTES_PER_MESSAGE:
            yield tuple(part), size_bytes
            part, size_bytes = [], 0
    if part:
        yield tuple(part), size_bytes
