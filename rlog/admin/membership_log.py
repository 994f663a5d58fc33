"""Log a line for the operator when a member's membership or recovery status changes."""

import asyncio
from collections.abc import Callable

import structlog

from rlog.config import LogConfig
from rlog.raft.cluster_id import is_bootstrapped
from rlog.raft.membership import Configuration
from rlog.raft.node import Raft

BACKLOG_MIN = 10_000  # Report replay progress above this backlog; a smaller one takes under 0.5 s.
PROGRESS_INTERVAL_S = 10.0  # Interval between progress lines.
REMOVED = "this {} was removed from the {}; stop it, or add it again"

log = structlog.get_logger()


class MembershipLogger:
    """Log each status change of one member once. Call `on_members` when the membership changes."""

    def __init__(self, config: LogConfig) -> None:
        self.on_members: Callable[[], None] = _do_nothing
        self._config = config
        self._noun = config.noun
        self._group_noun = "cluster" if config.noun == "master" else "log"
        self._known: Configuration | None = None
        self._is_complete = False
        self._is_removed = False
        # Bootstrap conflicts already logged.
        self._logged_conflicts: set[tuple[str, tuple[str, ...]]] = set()
        self._progress_logged_s: float | None = (
            None  # When the backlog was first seen or last logged.
        )

    def begin(self, raft: Raft) -> None:
        """Log anything unusual about the member's state at startup."""
        self._known, self._is_complete = raft.configuration, _is_complete(raft)
        known, config = raft.configuration, self._config
        if not known.members:
            log.warning(
                f"this {self._noun} is not part of a {self._group_noun} yet; add it with: "
                f"quorate master add {raft.name}",
                join=",".join(config.join),
            )
        # A single voter bootstraps immediately.
        elif raft.is_recovering and known.voters != (raft.name,):
            log.warning(
                f"the data directory is empty, restored or incomplete: this {self._noun} "
                f"does not vote until all voters have bootstrapped the {self._group_noun} "
                "or it has caught up with a leader",
                voters=",".join(known.voters),
            )
        elif raft.name not in known.members:
            self._log_removed(raft)
        elif config.voters and set(known.voters) != set(config.voters):
            log.warning(
                "the voters in the log differ from the configured peers; using the log's",
                log=",".join(known.voters),
                configuration=",".join(config.voters),
            )

    def log_changes(self, raft: Raft) -> None:
        """Log the changes since the last call."""
        if raft.configuration is not self._known:
            self._known = raft.configuration
            self._log_members(raft.configuration)
            self.on_members()
        if not self._is_complete and _is_complete(raft):
            self._is_complete = True
            log.info(
                f"this {self._noun} is a full member: its log is complete",
                cluster_id=raft.cluster_id,
            )
        elif self._is_complete and raft.is_recovering:
            self._is_complete = False
            log.error(
                "the data directory is an older copy that lacks acknowledged entries: this "
                f"{self._noun} does not vote until it has caught up with the leader"
            )
        self._log_replay_progress(raft)
        if (
            raft.bootstrap_conflict is not None
            and raft.bootstrap_conflict not in self._logged_conflicts
        ):
            self._logged_conflicts.add(raft.bootstrap_conflict)
            log.error(
                f"{raft.bootstrap_conflict[0]} lists different voters, so bootstrapping the "
                f"{self._group_noun} is blocked; restart the misconfigured member with the right "
                "--peers and an empty data directory",
                theirs=",".join(raft.bootstrap_conflict[1]),
                ours=",".join(raft.configuration.voters),
            )
        if raft.is_removed and not self._is_removed:
            self._log_removed(raft)
        elif raft.leader:
            self._is_removed = False  # It was added again, or will soon learn of its removal.

    def _log_replay_progress(self, raft: Raft) -> None:
        """Log replay progress periodically, because a restart can replay millions of entries."""
        left = raft.committed - raft.applied
        if left < BACKLOG_MIN:
            self._progress_logged_s = None
            return
        now_s = asyncio.get_running_loop().time()
        if self._progress_logged_s is None:
            self._progress_logged_s = now_s
        elif now_s - self._progress_logged_s >= PROGRESS_INTERVAL_S:
            self._progress_logged_s = now_s
            log.info("replaying the log", entry=raft.applied, of=raft.committed, left=left)

    def _log_removed(self, raft: Raft) -> None:
        self._is_removed = True
        text = REMOVED.format(self._noun, self._group_noun)
        log.warning(text, to_add_it_again=f"quorate master add {raft.name}")

    def _log_members(self, known: Configuration) -> None:
        log.info(
            "membership changed",
            voters=",".join(known.voters),
            learners=",".join(known.learners),
            index=known.index,
        )


def _do_nothing() -> None:
    return


def _is_complete(raft: Raft) -> bool:
    return is_bootstrapped(raft.cluster_id) and not raft.is_recovering
