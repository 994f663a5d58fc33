"""One simulated member: the real Raft and the real store on an unreliable disk."""

import random
import shutil
from collections.abc import Callable
from functools import partial
from pathlib import Path

from structlog.testing import capture_logs

from protocol.errors import CorruptLog
from rlog.admin.restore import restore
from rlog.config import LogConfig
from rlog.fast_codec import decode_message
from rlog.raft.base import Network
from rlog.raft.membership import Configuration
from rlog.raft.node import Raft
from rlog.raft.syncobj_adapter import Role
from rlog.snapshots.snapshotter import Snapshotter
from rlog.storage.data_dir import POLL_S
from rlog.storage.integrity.quarantine import prepare
from rlog.storage.integrity.verify import verify_directory
from rlog.storage.lmdb_store import Store
from rlog.storage.log_buffer import WriteJob
from rlog.transport import check_message
from tests.simulation.engine.power import Disk
from tests.simulation.raft.checker import Ledger, Violation
from tests.simulation.raft.clock import Clock
from tests.simulation.raft.connectivity import Hearing
from tests.simulation.raft.dumps import SlowDumper
from tests.simulation.raft.event_queue import Agenda
from tests.simulation.raft.faults.damage import flip_in_file, flip_in_row
from tests.simulation.raft.faults.torn_write import write_until_killed
from tests.simulation.raft.reader import Reader

WRITE_S = 0.004  # mean time of a write


class Member:
    """A process that starts, runs, and dies with all that it had not written."""

    def __init__(
        self, config: LogConfig, agenda: Agenda, rng: random.Random, ledger: Ledger
    ) -> None:
        self.config, self.agenda, self.rng, self.ledger = config, agenda, rng, ledger
        self._common = ledger  # what it sees as a member of another cluster is not for that
        self.clock = Clock(agenda)
        self.network: Network
        self.raft: Raft
        self.reader: Reader
        self.incarnation = 0  # of the process, or of its part in the log
        self.is_up = False  # the process runs
        self.is_open = False  # and its log is open: it has room
        self.is_lost = False  # its disk, and it has not been filled since
        self.is_damaged = False  # its disk, and nobody has looked through it since
        self.is_foreign = False  # it was restored, and is of a cluster of its own
        self.is_disk_failing = False
        self.is_dying_at_compaction = False  # while the next write is under way that drops entries
        self.is_losing_power = False  # as often as its process dies alone
        self._is_dark = False  # the power was cut, and nobody has looked at the disk since
        self.full_until_s = 0.0
        self.write_s = WRITE_S
        self.paused_until_s = 0.0
        self.on_crash: Callable[[Member], None] = lambda member: None
        self.list_remembering: Callable[[], list[Raft]] = list  # whose disks are all right
        self.on_refusal: Callable[[Member], None] = lambda member: None
        self.on_room: Callable[[Member], None] = lambda member: None
        self.on_new_disk: Callable[[Member], None] = lambda member: None
        self._job: WriteJob | None = None
        self._is_turn_due = False
        self._led_term = 0
        self._known: Configuration | None = None

    @property
    def is_running(self) -> bool:
        """Whether it does anything now."""
        return self.is_open and self.paused_until_s <= self.agenda.now_s

    @property
    def is_forgetful(self) -> bool:
        """Whether what it promised may be gone, so that the others must remember for it."""
        return self.is_lost or self.is_damaged

    def start(self) -> None:
        """Begin with what is on disk; set that aside, or refuse to begin, when it is damaged."""
        if self.is_damaged:
            try:
                is_new = self._prepare()
            except CorruptLog:
                self.ledger.seen["damage refused at start"] += 1
                self.on_refusal(self)
                return
            if is_new:
                self.ledger.seen["damage set aside at start"] += 1
                self.ledger.anew.add(self.config.name)
                self.is_lost = True
            self.is_damaged = False  # or what flipped is nowhere where anything is kept
        elif self._is_dark:
            verify_directory(self.config.directory)  # as a daemon does; it must find nothing
        self._is_dark = False
        self.is_up, self.is_disk_failing, self.paused_until_s = True, False, 0.0
        self.reader = Reader(self)
        self._take_part(self._open())

    def _prepare(self) -> bool:
        """Do what a daemon does first; half of the operators let it repair what it may."""
        config, is_repairing = self.config, self.rng.random() < 0.5
        with capture_logs():  # what is set aside is told as an error; here it is meant
            return prepare(config.directory, config.name, config.cluster, is_repairing=is_repairing)

    def _open(self) -> Store:
        tail_max = self.rng.choice((4, 16, 64))
        path, name = self.config.directory, self.config.name
        return Store(path, name, map_bytes=1 << 20, tail_max=tail_max)

    def _take_part(self, store: Store) -> None:
        self.incarnation += 1
        self._job, self._is_turn_due, self._store = None, False, store
        self._hearing = Hearing(self.clock.read)
        self._disk = Disk(store)
        self.raft = Raft(
            self.config,
            store,
            store.init_voters(self.config.voters),
            self.network,
            clock_s=self.clock.read,
            rng=self.rng,
        )
        self.raft.reader = self.reader
        self.raft.snapshotter = Snapshotter(store, SlowDumper(self), self.kick, self.clock.read)
        self.reader.restore(store.load_snapshot(), store.snapshot.index)
        self.is_open = True
        self.agenda.after(self.rng.random() * 0.02, self._tick, self.incarnation)

    @property
    def is_writing(self) -> bool:
        """Whether something is on its way to the disk."""
        return self._job is not None

    def crash(self, *, is_power_cut: bool = False) -> None:
        """Lose what is not on disk; a write under way may reach it or not."""
        if not self.is_up:
            return
        self.ledger.seen["crashes"] += 1
        is_writable = self.is_open and not self.is_disk_failing and not self._is_full
        write = None
        if self._job is not None and is_writable and self.rng.random() < 0.5:
            write = partial(write_until_killed, self._store, self._job)
        is_power_cut = is_power_cut or (self.is_losing_power and self.rng.random() < 0.5)
        if is_power_cut and self.is_open:
            self._cut_power(write)
        elif write is not None:
            write()
        self._close()
        self.is_up = False
        self.on_crash(self)

    def _cut_power(self, write: Callable[[], None] | None) -> None:
        """Lose what was not synced, too, or some of it."""
        self.ledger.seen["power cuts"] += 1
        self.ledger.seen["power cuts amid a write"] += write is not None
        path, left = Path(self._store._tables.path), self._disk.cut(self.rng, write)
        self._close()
        path.write_bytes(left)
        self._is_dark = True

    def _close(self) -> None:
        self.incarnation += 1
        if self.is_open:
            self.is_open, self._job = False, None
            self._store.close()

    # What happens to the disk

    def lose_disk(self) -> None:
        """Die, and find an empty disk at the next start, or what somebody put there."""
        self.crash()
        self.ledger.seen["disks lost"] += 1
        shutil.rmtree(self.config.directory, ignore_errors=True)
        self.is_lost, self.is_damaged = True, False
        self.is_foreign, self.ledger = False, self._common
        self.on_new_disk(self)

    def restore(self, path: str, voters: tuple[str, ...]) -> None:
        """Die, and find what a backup holds at the next start."""
        self.lose_disk()
        name, directory = self.config.name, self.config.directory
        shutil.rmtree(directory, ignore_errors=True)
        restore(path, directory, name, voters, self.agenda.wall_ns)
        self.is_foreign, self.ledger = True, Ledger()

    def damage(self) -> None:
        """Flip a bit: under the running process, or of a file at rest while it is down."""
        if self.is_open and self.rng.random() < 0.5:
            self.is_damaged = bool(flip_in_row(self._store, self.rng)) or self.is_damaged
        else:
            self.crash()
            self.is_damaged = flip_in_file(self.config.directory, self.rng) or self.is_damaged
        self.ledger.seen["bits flipped"] += self.is_damaged

    @property
    def _is_full(self) -> bool:
        return self.agenda.now_s < self.full_until_s

    def _suspend(self) -> None:
        """Stand aside as `ReplicatedLog` does; the process and its links live on."""
        self.ledger.seen["stood aside"] += 1
        self.raft.step_down()
        self._answer_reads()
        self.reader.follow("")
        self._close()
        self.agenda.after(POLL_S, self._look_for_room, self.incarnation)

    def _look_for_room(self, incarnation: int) -> None:
        if incarnation != self.incarnation:
            return
        if self._is_full or not self._is_awake():
            self.agenda.after(POLL_S, self._look_for_room, incarnation)
            return
        self._guard(self._come_back)

    def _come_back(self) -> None:
        store = self._open()
        try:
            store.check_writable()
            self._take_part(store)
        except CorruptLog:
            store.close()
            raise
        self.ledger.seen["came back"] += 1
        self.on_room(self)

    def _is_awake(self) -> bool:
        return self.paused_until_s <= self.agenda.now_s

    # Turns

    def kick(self) -> None:
        """Take a turn soon."""
        if not self._is_turn_due:
            self._is_turn_due = True
            self.agenda.after(self.rng.random() * 0.002, self._turn, self.incarnation)

    def connected(self, name: str) -> None:
        """Hear of a new link."""
        if self.is_open:
            self._hearing.connected(name)
            self.raft.connected(name)

    def disconnected(self, name: str) -> None:
        """Hear of the end of a link."""
        if self.is_open:
            self._hearing.disconnected(name)
            self.raft.disconnected(name)

    def receive(self, source: str, content: bytes) -> None:
        """Take a message as `Incoming` does, unless the log is closed."""
        if self.is_open:
            message = decode_message(content)
            check_message(message)
            self._hearing.hear(source)
            self._guard(lambda: self.raft.receive(source, message))
            self.kick()

    def _guard(self, act: Callable[[], None]) -> None:
        """Do something with the log; damage that it meets ends the process."""
        try:
            act()
        except CorruptLog:
            if not self.is_damaged:
                raise
            self.ledger.seen["damage found at work"] += 1
            self.crash()

    def _tick(self, incarnation: int) -> None:
        if incarnation != self.incarnation:
            return
        if self.is_running:
            self._guard(self.raft.tick)
            self._hearing.judge(self.raft)
            self.kick()
        self.agenda.after(0.05, self._tick, incarnation)

    def _turn(self, incarnation: int) -> None:
        if incarnation != self.incarnation:
            return
        self._is_turn_due = False
        if self.is_running:
            self._guard(self._do_turn)

    def _do_turn(self) -> None:
        if self.is_foreign and self.raft.leader:
            raise Violation(f"{self.config.name} was restored, and follows {self.raft.leader}")
        if self.raft.role == Role.LEADER and self.raft.term != self._led_term:
            self._led_term = self.raft.term
            self.ledger.lead(self.raft)
        if self.raft.configuration is not self._known:
            self._known = self.raft.configuration
            self.ledger.belong(self.raft)
        if self._known.index > self.raft.committed:
            self.ledger.believe(self.raft)
        self.raft.step()
        if self.raft.role == Role.LEADER:
            self.ledger.count(self.raft, self.list_remembering())
        self.ledger.identify(self.raft)
        self._answer_reads()
        if self._store.is_dirty and self._job is None:
            self._job = self._store.take()
            delay_s = self.rng.expovariate(1 / self.write_s)
            self.agenda.after(delay_s, self._written, self.incarnation)
            is_compacting = self._job.position.base_index != self._store._written_base
            if self.is_dying_at_compaction and is_compacting:
                self.is_dying_at_compaction = False
                self.ledger.seen["killed at compaction"] += 1
                self.agenda.after(0.0, self.crash)

    def _answer_reads(self) -> None:
        for then, is_proven in self.raft.take_read_results():
            then(is_proven)

    def _written(self, incarnation: int) -> None:
        if incarnation != self.incarnation:
            return
        if self.paused_until_s > self.agenda.now_s:
            self.agenda.after(self.paused_until_s - self.agenda.now_s, self._written, incarnation)
            return
        assert self._job is not None
        if self.is_disk_failing:
            self.ledger.seen["disk failures"] += 1
            self.crash()
        elif self._is_full:
            self._suspend()
        else:
            job, self._job = self._job, None
            self._guard(lambda: self._write(job))

    def _write(self, job: WriteJob) -> None:
        self._store.write(job)
        self.raft.on_written(job)
        if self.is_lost and job.last and job.member_state.cluster_id and not self.is_foreign:
            self.is_lost = bool(job.member_state.recovery_index)
            self.ledger.seen["disks filled"] += not self.is_lost
        self.kick()
