"""One member of a replicated log at work: raft, store and links, a turn of the loop at a time."""

import asyncio
import random
from collections.abc import Callable, Iterable

import structlog

from protocol.errors import Broken, CorruptLog, DiskFull, Diverged, NotLeader
from protocol.security.handshake import Admit, LinkIdentity
from protocol.transport.connection import Receiver
from rlog.admin.membership_log import Notices
from rlog.config import LogConfig
from rlog.log import Committed, LogReader
from rlog.messages import Appended, RaftMessage
from rlog.metrics_hooks import LogProbe, SilentLogProbe
from rlog.raft.base import Role
from rlog.raft.membership import Configuration
from rlog.raft.node import Raft
from rlog.replica_step import TurningMember
from rlog.snapshots.dump import Dumper, InlineDumper
from rlog.snapshots.snapshotter import SnapshotTaking
from rlog.storage.data_dir import RoomWatch
from rlog.storage.lmdb_store import Store
from rlog.storage.writer import Pen
from rlog.transport import Transport

HAND_OVER_S = 0.01  # between looks whether a follower can take over

log = structlog.get_logger()


class ReplicatedLog(TurningMember):
    """A `Log` over several masters; `receiver` takes their links on this master's server."""

    def __init__(
        self,
        config: LogConfig,
        identity: LinkIdentity,
        rng: random.Random,
        probe: LogProbe | None = None,
        dumper: Dumper | None = None,
        pen: Pen | None = None,
    ) -> None:
        """`dumper` writes the reader's state down; without one it is done inline."""
        super().__init__(Notices(config), probe or SilentLogProbe(), pen or Pen())
        self._config = config
        self._dumper = dumper or InlineDumper()
        self._rng = rng
        self._transport = Transport(config, identity, self, rng)
        self._room = RoomWatch(config.directory, self._resume)
        self._reader: LogReader
        self._ticking: asyncio.TimerHandle | None = None
        self._is_stopping = False

    @property
    def receiver(self) -> Receiver:
        """What the server hands links of role REPLICA to."""
        return self._transport.incoming

    @property
    def admit(self) -> Admit:
        """Whom the server lets in as a replica."""
        return self._transport.incoming.admit

    @property
    def name(self) -> str:
        """This member, as the others know it."""
        return self._config.name

    @property
    def is_leader(self) -> bool:
        """Whether `append` works."""
        return self.is_open and not self._is_stopping and self._raft.is_leading

    @property
    def configuration(self) -> Configuration:
        """Who belongs now."""
        if not self.is_open:
            return Configuration(0, self._config.voters)
        return self._raft.configuration

    @property
    def reachable(self) -> frozenset[str]:
        """The other members to which a link is open."""
        return self._transport.reachable

    @property
    def window_free(self) -> int:
        """How many more appends are welcome now."""
        return self._raft.window_free if self.is_leader else 0

    def append(self, payload: bytes) -> int:
        """Return the index that holds `payload` once committed.

        Raises: NotLeader, Overloaded, TooLarge.
        """
        if not self.is_leader:
            raise NotLeader(self.leader if self.leader != self.name else "")
        index = self._raft.append(payload)
        self.kick()
        return index

    def read_barrier(self, then: Callable[[bool], None]) -> None:
        """Call `then(True)` once a read of everything applied is proven linearizable."""
        if not self.is_leader:
            asyncio.get_running_loop().call_soon(then, False)
            return
        self._raft.read_barrier(then)
        self.kick()

    def replay(self) -> tuple[bytes | None, int, Iterable[Committed]]:
        """Return the newest snapshot, its index, and all payloads after it up to `applied`."""
        return self._raft.replay()

    async def start(self, reader: LogReader) -> None:
        """Open the store, restore `reader`, and begin to take part.

        Raises: Broken with a text for the operator.
        """
        self._reader = reader
        store = Store(self._config.directory, self._config.name, self._config.cluster)
        try:
            self._take_part(store)
        except Exception:
            await self._transport.stop()
            self._store = None
            store.close()
            raise
        self._tick()

    def _take_part(self, store: Store) -> None:
        config, loop = self._config, asyncio.get_running_loop()
        voters = store.found(tuple(sorted(config.voters)))
        self._raft = Raft(config, store, voters, self._transport, clock_s=loop.time, rng=self._rng)
        self._raft.reader = self._reader
        self.notices.begin(self._raft)
        self._raft.taking = SnapshotTaking(store, self._dumper, self.kick, loop.time)
        self._raft.restore()
        self._store = store
        if self.configuration.voters == (self.name,):
            self._raft.campaign()

    async def stop(self) -> None:
        """Hand leadership over if held, write what is pending, and close."""
        if self.is_open:
            self._is_stopping = True
            await self._hand_over()
        self._room.cancel()
        await self._transport.stop()
        if self._ticking is not None:
            self._ticking.cancel()  # or a single voter would elect itself again
        if self._store is not None:
            self._raft.step_down()
            self._store.note_committed()
            self._turn()
        await self._pen.rest()
        self.abandon()

    def abandon(self) -> None:
        """Let go of everything without a word or a write, as a killed process does.

        No write may be under way in a thread; in simulation there are no threads.
        """
        store, self._store = self._store, None
        if self._ticking is not None:
            self._ticking.cancel()
        if store is not None:
            self._raft.taking.abandon()
            self._pen.close()
            store.close()

    # What the links tell

    def connected(self, name: str) -> None:
        """Note that messages to `name` arrive from now on."""
        if self.is_open:
            self._raft.connected(name)
            self.kick()

    def disconnected(self, name: str) -> None:
        """Note that messages to `name` do not arrive."""
        if self.is_open:
            self._raft.disconnected(name)

    def receive(self, name: str, message: RaftMessage) -> None:
        """Take a message of a member."""
        if not self.is_open:
            return
        try:
            self._raft.receive(name, message)
        except Broken as error:
            self._break(error)
        else:
            if self._raft.has_news and self.is_leader:
                self._do(self._raft.tell)  # this answer was missing, and somebody waits for it
            if not (isinstance(message, Appended) and self._raft.is_at_rest):
                self.kick()

    # Time

    def _tick(self) -> None:
        """Let what has arrived be read before anybody is judged silent.

        A process that stood still finds its timers due before its sockets are read.
        """
        self._ticking = asyncio.get_running_loop().call_later(0, self._judge)

    def _judge(self) -> None:
        self._is_tick_due = True
        if self._store is not None and self._pen.is_resting:
            self._store.note_committed()
        self._turn()
        self._report()
        if self.is_open:
            loop = asyncio.get_running_loop()
            self._ticking = loop.call_later(self._config.heartbeat_s / 2, self._tick)

    # The disk

    def _break(self, error: Broken) -> None:
        """Promise nothing more: what waits for the disk never leaves, nobody is answered."""
        if self._is_broken:
            return
        if isinstance(error, DiskFull) and not self._is_stopping:
            self._suspend(error)
            return
        self._is_broken = True
        if isinstance(error, CorruptLog):
            error = type(error)(f"{self._config.directory}: {error}")
        log.error("the log cannot go on", reason=str(error))
        self._raft.step_down()
        if not self._pen.is_busy:
            self.abandon()
        self._reader.broken(error)

    def _suspend(self, error: DiskFull) -> None:
        """Be no member until there is room: what waits for the disk never leaves."""
        log.error("the disk is full, this member takes no part", reason=str(error))
        self._raft.step_down()
        self._proofs.tell(self._raft.take_answers())
        self._reader.follow("")
        self._report()
        self._left = self.health()
        self.abandon()
        self.trouble = f"its disk is full, it takes no part until there is room: {error}"
        self._room.begin()

    def _resume(self) -> None:
        """Begin again with what is on disk, as after a crash; memory is trusted in nothing."""
        config = self._config
        try:
            store = Store(config.directory, config.name, config.cluster)
            try:
                store.prove_room()
                self._take_part(store)
            except BaseException:
                self._store = None
                store.close()
                raise
        except DiskFull:
            self._room.begin()
        except Broken as error:
            self._break(error)
        except Exception as error:
            self._break(Diverged(f"the log cannot be opened again: {error!r}"))
        else:
            self.trouble = ""
            log.info("the disk has room, this member takes part again", index=store.last)
            for name in sorted(self.reachable):
                self._raft.connected(name)
            self._tick()

    # Orderly stop

    async def _hand_over(self) -> None:
        """Let a follower that has everything lead at once, rather than after a timeout."""
        loop = asyncio.get_running_loop()
        until_s = loop.time() + self._config.election_timeout_s
        is_asked = False
        while self.is_open and self._raft.role == Role.LEADER and self._raft.peers:
            is_asked = is_asked or self._raft.hand_over()
            if loop.time() > until_s:
                return
            await asyncio.sleep(HAND_OVER_S)
