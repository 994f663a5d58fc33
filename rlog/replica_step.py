"""Schedule a replica's work: replication and disk writes first, background work later."""

import asyncio
from abc import abstractmethod
from collections.abc import Callable

import structlog

from protocol.errors import Broken, Diverged, StorageLost
from rlog.admin.membership_log import MembershipLogger
from rlog.admin.replica_view import MemberView
from rlog.metrics_hooks import LogHooks
from rlog.raft.syncobj_adapter import Role
from rlog.read_callbacks import ReadCallbackQueue
from rlog.storage.log_buffer import WriteJob
from rlog.storage.writer import LogWriter

BACKGROUND_DELAY_S = 0.005  # Background work is delayed by this much and then done in one batch.

log = structlog.get_logger()


class SteppingReplica(MemberView):
    """Drives the Raft member, its store and its reader in steps.

    Every event requests a step. A step does all pending work and starts a disk write if none is
    running. The completion of that write requests the next step.
    """

    def __init__(
        self, membership_logger: MembershipLogger, hooks: LogHooks, writer: LogWriter
    ) -> None:
        super().__init__()
        self.membership_logger = membership_logger
        self._hooks = hooks
        self._writer = writer
        self._read_callbacks = ReadCallbackQueue()
        self._is_step_due = self._is_tick_due = False
        self._background_timer: asyncio.TimerHandle | None = None
        self._is_applying = False  # Apply committed entries even though no request waits for them.
        self._reported_leader = ("", 0)
        # The duration and entry count of each write that has not been reported yet.
        self._unreported_writes: list[tuple[float, int]] = []

    @abstractmethod
    def abandon(self) -> None:
        """Close the store without writing pending changes."""

    @abstractmethod
    def _break(self, error: Broken) -> None:
        """Stop participating after a storage or reader error."""

    def kick(self) -> None:
        """Schedule a step for the next event-loop iteration."""
        if not self._is_step_due:
            self._is_step_due = True
            asyncio.get_running_loop().call_soon(self._step)

    def _step(self) -> None:
        self._is_step_due = False
        if self.is_open:
            self._run_guarded(self._run_step)

    def _run_step(self) -> None:
        if self._is_tick_due:
            self._is_tick_due = False
            self._raft.tick()
        if self._needs_local_write and self._writer.is_fast:
            self._write()
        self._raft.send_and_commit()
        is_written = self._write()
        if self._is_applying or not self._raft.is_steady_follower():
            self._raft.update_reader()
            self._is_applying = self._raft.is_behind
        if self._is_applying or (is_written and not self._raft.is_idle):
            self.kick()

    def _run_guarded(self, step: Callable[[], None]) -> None:
        """Run Raft code, then the read callbacks. An exception in the Raft code stops the log."""
        try:
            step()
        except Broken as error:
            self._break(error)
        except Exception as error:
            log.exception("a Raft step failed")
            self._break(Diverged(f"a Raft step failed: {error!r}"))
        else:
            if self._background_timer is None and self._raft.committed != self._reported_commit:
                self._background_timer = asyncio.get_running_loop().call_later(
                    BACKGROUND_DELAY_S, self._do_background_work
                )
        self._read_callbacks.run(self._raft.take_read_results())
        self.on_turn()

    def _do_background_work(self) -> None:
        """Apply committed entries, and update metrics, log lines and subscribers."""
        self._is_applying = True
        self._step()
        self._report()
        self._background_timer = None

    def _report(self) -> None:
        if not self.is_open:
            return
        writes, self._unreported_writes = self._unreported_writes, []
        for took_s, entries in writes:
            self._hooks.fsynced(took_s, entries)
        self.membership_logger.log_changes(self._raft)
        self._report_commit()
        leader = (self._raft.leader, self._raft.term)
        if leader != self._reported_leader:
            self._reported_leader = leader
            self._hooks.leader_changed(*leader)

    # Disk writes

    @property
    def _needs_local_write(self) -> bool:
        """Whether progress depends on the local disk.

        A leader with peers keeps replicating while its disk is slow, because the followers can
        commit without it.
        """
        return self._raft.role != Role.LEADER or not self._raft.peers

    def _write(self) -> bool:
        """Write pending changes unless a write is running. Return True if they are now on disk."""
        store = self._store
        if self._writer.is_busy or store is None or not store.is_dirty:
            return False
        job = store.take()
        if not self._needs_local_write or not self._writer.write_inline(store, job):
            self._writer.begin(store, job, self._written)
            return False
        self._record_write(job)
        if store.is_dirty:
            self.kick()
        return True

    def _written(self, job: WriteJob, error: BaseException | None) -> None:
        if self._store is None:
            return
        if self._is_broken:
            self.abandon()
        elif error is not None:
            self._break(error if isinstance(error, Broken) else StorageLost(repr(error)))
        else:
            self._record_write(job)
            if self._store.is_dirty or not self._raft.is_idle:
                self._step()

    def _record_write(self, job: WriteJob) -> None:
        self._unreported_writes.append((self._writer.took_s, len(job.entries)))
        snapshot = self._raft.on_written(job)
        if snapshot is not None:
            is_ours = not job.is_install
            report = self._hooks.snapshot_taken if is_ours else self._hooks.snapshot_installed
            report(snapshot.index, snapshot.size)
