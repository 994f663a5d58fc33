"""A running member of a replicated log, assembled from Raft, the store and the transport."""

import asyncio
import random
from collections.abc import Callable, Iterable

import structlog

from protocol.errors import Broken, CorruptLog, DiskFull, Diverged, NotLeader
from protocol.security.handshake import Admit, LinkIdentity
from protocol.transport.connection import Receiver
from rlog.admin.membership_log import MembershipLogger
from rlog.config import LogConfig
from rlog.log import Committed, LogReader
from rlog.messages import Appended, RaftMessage
from rlog.metrics_hooks import LogHooks, NullLogHooks
from rlog.raft.membership import Configuration
from rlog.raft.node import Raft
from rlog.raft.syncobj_adapter import Role
from rlog.replica_step import SteppingReplica
from rlog.snapshots.dump import Dumper, InlineDumper
from rlog.snapshots.snapshotter import Snapshotter
from rlog.storage.data_dir import DiskSpacePoller
from rlog.storage.lmdb_store import Store
from rlog.storage.writer import LogWriter
from rlog.transport import Transport

TRANSFER_POLL_S = 0.01  # The interval between checks whether a follower can take over.

log = structlog.get_logger()


class ReplicatedLog(SteppingReplica):
    """A `Log` replicated with Raft. The daemon's server passes peer connections to `receiver`."""

    def __init__(
        self,
        config: LogConfig,
        identity: LinkIdentity,
        rng: random.Random,
        hooks: LogHooks | None = None,
        dumper: Dumper | None = None,
        writer: LogWriter | None = None,
    ) -> None:
        """`dumper` serializes the reader's state. The default does so inline."""
        super().__init__(MembershipLogger(config), hooks or NullLogHooks(), writer or LogWriter())
        self._config = config
        self._dumper = dumper or InlineDumper()
        self._rng = rng
        self._transport = Transport(config, identity, self, rng)
        self._space_poller = DiskSpacePoller(config.directory, self._resume)
        self._reader: LogReader
        self._ticking: asyncio.TimerHandle | None = None
        self._is_stopping = False

    @property
    def receiver(self) -> Receiver:
        """The handler for incoming connections with the role REPLICA."""
        return self._transport.incoming

    @property
    def admit(self) -> Admit:
        """The admission check for incoming connections with the role REPLICA."""
        return self._transport.incoming.admit

    @property
    def name(self) -> str:
        """This member's name, which is its address."""
        return self._config.name

    @property
    def is_leader(self) -> bool:
        """Whether `append` works."""
        return self.is_open and not self._is_stopping and self._raft.is_leading

    @property
    def configuration(self) -> Configuration:
        """The configuration in force, or the configured voters while the log is closed."""
        if not self.is_open:
            return Configuration(0, self._config.voters)
        return self._raft.configuration

    @property
    def reachable(self) -> frozenset[str]:
        """The peers to which a connection is open."""
        return self._transport.reachable

    @property
    def window_free(self) -> int:
        """The number of appends that fit in the window."""
        return self._raft.window_free if self.is_leader else 0

    def append(self, payload: bytes) -> int:
        """Append a payload and return the index that it will have if it commits.

        Raises: NotLeader, Overloaded, TooLarge.
        """
        if not self.is_leader:
            raise NotLeader(self.leader if self.leader != self.name else "")
        index = self._raft.append(payload)
        self.kick()
        return index

    def read_barrier(self, callback: Callable[[bool], None]) -> None:
        """Call `callback(True)` once a read of the applied state is linearizable."""
        if not self.is_leader:
            asyncio.get_running_loop().call_soon(callback, False)
            return
        self._raft.read_barrier(callback)
        self.kick()

    def replay(self) -> tuple[bytes | None, int, Iterable[Committed]]:
        """Return the latest snapshot, its index, and the later payloads up to `applied`."""
        return self._raft.replay()

    async def start(self, reader: LogReader) -> None:
        """Open the store, restore `reader`, and join the cluster.

        Raises: Broken, with a message for the operator.
        """
        self._reader = reader
        store = Store(self._config.directory, self._config.name, self._config.cluster)
        try:
            self._start_raft(store)
        except Exception:
            await self._transport.stop()
            self._store = None
            store.close()
            raise
        self._tick()

    def _start_raft(self, store: Store) -> None:
        config, loop = self._config, asyncio.get_running_loop()
        voters = store.init_voters(tuple(sorted(config.voters)))
        self._raft = Raft(config, store, voters, self._transport, clock_s=loop.time, rng=self._rng)
        self._raft.reader = self._reader
        self.membership_logger.begin(self._raft)
        self._raft.snapshotter = Snapshotter(store, self._dumper, self.kick, loop.time)
        self._raft.restore()
        self._store = store
        if self.configuration.voters == (self.name,):
            self._raft.campaign()

    async def stop(self) -> None:
        """Transfer leadership if this member leads, write pending changes, and close."""
        if self.is_open:
            self._is_stopping = True
            await self._transfer_leadership()
        self._space_poller.cancel()
        await self._transport.stop()
        if self._ticking is not None:
            self._ticking.cancel()  # Otherwise a sole voter would elect itself again.
        if self._store is not None:
            self._raft.step_down()
            self._store.persist_committed()
            self._step()
        await self._writer.wait_idle()
        self.abandon()

    def abandon(self) -> None:
        """Close the store without sending or writing anything, as if the process were killed.

        The writer thread must be idle. Simulations have no threads.
        """
        store, self._store = self._store, None
        if self._ticking is not None:
            self._ticking.cancel()
        if store is not None:
            self._raft.snapshotter.abandon()
            self._writer.close()
            store.close()

    # Transport events

    def connected(self, name: str) -> None:
        """Record a new connection to `name`."""
        if self.is_open:
            self._raft.connected(name)
            self.kick()

    def disconnected(self, name: str) -> None:
        """Record that the connection to `name` has ended."""
        if self.is_open:
            self._raft.disconnected(name)

    def receive(self, name: str, message: RaftMessage) -> None:
        """Handle a message from another member."""
        if not self.is_open:
            return
        try:
            self._raft.receive(name, message)
        except Broken as error:
            self._break(error)
        else:
            if self._raft.has_results and self.is_leader:
                # This response completed a quorum, and clients are waiting.
                self._run_guarded(self._raft.apply_committed)
            if not (isinstance(message, Appended) and self._raft.is_idle):
                self.kick()

    # Timers

    def _tick(self) -> None:
        """Defer the timeout check by one event-loop iteration, so that sockets are read first.

        After a pause, the process would otherwise time out peers whose messages have already
        arrived.
        """
        self._ticking = asyncio.get_running_loop().call_later(0, self._check_timeouts)

    def _check_timeouts(self) -> None:
        self._is_tick_due = True
        if self._store is not None and self._writer.is_idle:
            self._store.persist_committed()
        self._step()
        self._report()
        if self.is_open:
            loop = asyncio.get_running_loop()
            self._ticking = loop.call_later(self._config.heartbeat_s / 2, self._tick)

    # Disk failures

    def _break(self, error: Broken) -> None:
        """Stop for good, or suspend if the disk is full. Unsent messages are discarded."""
        if self._is_broken:
            return
        if isinstance(error, DiskFull) and not self._is_stopping:
            self._suspend(error)
            return
        self._is_broken = True
        if isinstance(error, CorruptLog):
            error = type(error)(f"{self._config.directory}: {error}")
        log.error("the log has failed and stops", reason=str(error))
        self._raft.step_down()
        if not self._writer.is_busy:
            self.abandon()
        self._reader.broken(error)

    def _suspend(self, error: DiskFull) -> None:
        """Stop participating until the disk has space. Unsent messages are discarded."""
        log.error("the disk is full; this member is suspended", reason=str(error))
        self._raft.step_down()
        self._read_callbacks.run(self._raft.take_read_results())
        self._reader.follow("")
        self._report()
        self._left = self.health()
        self.abandon()
        self.trouble = f"its disk is full; it is suspended until space is freed: {error}"
        self._space_poller.begin()

    def _resume(self) -> None:
        """Restart from the disk as after a crash, without using any state in memory."""
        config = self._config
        try:
            store = Store(config.directory, config.name, config.cluster)
            try:
                store.check_writable()
                self._start_raft(store)
            except BaseException:
                self._store = None
                store.close()
                raise
        except DiskFull:
            self._space_poller.begin()
        except Broken as error:
            self._break(error)
        except Exception as error:
            self._break(Diverged(f"the log cannot be reopened: {error!r}"))
        else:
            self.trouble = ""
            log.info("the disk has free space; this member resumes", index=store.last)
            for name in sorted(self.reachable):
                self._raft.connected(name)
            self._tick()

    # Shutdown

    async def _transfer_leadership(self) -> None:
        """Transfer leadership to a caught-up follower, to spare the cluster an election timeout."""
        loop = asyncio.get_running_loop()
        until_s = loop.time() + self._config.election_timeout_s
        is_asked = False
        while self.is_open and self._raft.role == Role.LEADER and self._raft.peers:
            is_asked = is_asked or self._raft.transfer_leadership()
            if loop.time() > until_s:
                return
            await asyncio.sleep(TRANSFER_POLL_S)
