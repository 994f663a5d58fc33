"""The turns of a member: what it does first because others wait, what later, and what aside."""

import asyncio
from abc import abstractmethod
from collections.abc import Callable

import structlog

from protocol.errors import Broken, Diverged, StorageLost
from rlog.admin.membership_log import Notices
from rlog.admin.replica_view import MemberView
from rlog.metrics_hooks import LogProbe
from rlog.raft.base import Role
from rlog.read_callbacks import Proofs
from rlog.storage.log_buffer import Job
from rlog.storage.writer import Pen

SPARE_S = 0.005  # what nobody waits for is done so long after it came up, with all that came since

log = structlog.get_logger()


class TurningMember(MemberView):
    """A member whose consensus, journal and reader have their turns.

    Whatever happens asks for a turn; a turn does all that is due and starts one write of the
    journal if none is under way. Its end asks for the next turn.
    """

    def __init__(self, notices: Notices, probe: LogProbe, pen: Pen) -> None:
        super().__init__()
        self.notices = notices
        self._probe = probe
        self._pen = pen
        self._proofs = Proofs()
        self._is_turn_due = self._is_tick_due = False
        self._spare: asyncio.TimerHandle | None = None
        self._is_folding = False  # though nobody waits for it
        self._told_leader = ("", 0)
        self._untold: list[tuple[float, int]] = []  # writes: how long each took, how many entries

    @abstractmethod
    def abandon(self) -> None:
        """Let go of everything."""

    @abstractmethod
    def _break(self, error: Broken) -> None:
        """Take part no more."""

    def kick(self) -> None:
        """Take a turn soon."""
        if not self._is_turn_due:
            self._is_turn_due = True
            asyncio.get_running_loop().call_soon(self._turn)

    def _turn(self) -> None:
        self._is_turn_due = False
        if self.is_open:
            self._do(self._take_turn)

    def _take_turn(self) -> None:
        if self._is_tick_due:
            self._is_tick_due = False
            self._raft.tick()
        if self._is_waited_for and self._pen.is_brief:
            self._write()
        self._raft.speak()
        is_written = self._write()
        if self._is_folding or not self._raft.is_calm():
            self._raft.drive()
            self._is_folding = self._raft.is_behind
        if self._is_folding or (is_written and not self._raft.is_at_rest):
            self.kick()

    def _do(self, step: Callable[[], None]) -> None:
        """Take a step of the consensus; whatever goes wrong in it ends our part."""
        try:
            step()
        except Broken as error:
            self._break(error)
        except Exception as error:
            log.exception("a turn of the log failed")
            self._break(Diverged(f"a turn of the log failed: {error!r}"))
        else:
            if self._spare is None and self._raft.committed != self._told_committed:
                self._spare = asyncio.get_running_loop().call_later(SPARE_S, self._use_spare_time)
        self._proofs.tell(self._raft.take_answers())
        self.on_turn()

    def _use_spare_time(self) -> None:
        """Fold what others have committed, and tell what is new."""
        self._is_folding = True
        self._turn()
        self._report()
        self._spare = None

    def _report(self) -> None:
        if not self.is_open:
            return
        untold, self._untold = self._untold, []
        for took_s, entries in untold:
            self._probe.fsynced(took_s, entries)
        self.notices.look(self._raft)
        self._tell_committed()
        leader = (self._raft.leader, self._raft.term)
        if leader != self._told_leader:
            self._told_leader = leader
            self._probe.leader_changed(*leader)

    # The disk

    @property
    def _is_waited_for(self) -> bool:
        """Whether nothing can be said before it is on our disk.

        A leader goes on sending while its own is slow: the others are enough to commit.
        """
        return self._raft.role != Role.LEADER or not self._raft.peers

    def _write(self) -> bool:
        """Write all that is not on disk, unless that is under way; True: it is there already."""
        store = self._store
        if self._pen.is_busy or store is None or not store.is_dirty:
            return False
        job = store.take()
        if not self._is_waited_for or not self._pen.write_in_place(store, job):
            self._pen.begin(store, job, self._written)
            return False
        self._note_written(job)
        if store.is_dirty:
            self.kick()
        return True

    def _written(self, job: Job, error: BaseException | None) -> None:
        if self._store is None:
            return
        if self._is_broken:
            self.abandon()
        elif error is not None:
            self._break(error if isinstance(error, Broken) else StorageLost(repr(error)))
        else:
            self._note_written(job)
            if self._store.is_dirty or not self._raft.is_at_rest:
                self._turn()

    def _note_written(self, job: Job) -> None:
        self._untold.append((self._pen.took_s, len(job.entries)))
        snapshot = self._raft.written(job)
        if snapshot is not None:
            is_ours = not job.is_install
            tell = self._probe.snapshot_taken if is_ours else self._probe.snapshot_installed
            tell(snapshot.index, snapshot.size)
