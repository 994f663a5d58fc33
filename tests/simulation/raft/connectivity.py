"""Whom a member hears and reaches: a leader without a majority of either may not lead for long."""

from collections.abc import Callable

from rlog.raft.election import MISSED_MAX
from rlog.raft.node import Raft
from rlog.raft.syncobj_adapter import Role
from tests.simulation.raft.checker import Violation


class Hearing:
    """When each of the others was last heard, by the member's own clock."""

    def __init__(self, clock_s: Callable[[], float]) -> None:
        self._clock_s = clock_s
        self._heard_s: dict[str, float] = {}
        self._lost_s: dict[str, float] = {}  # since when there is no link, where there was one
        self._led_term, self._led_from_s = 0, 0.0

    def hear(self, name: str) -> None:
        """Note that something of a member arrived."""
        self._heard_s[name] = self._clock_s()

    def connected(self, name: str) -> None:
        """Note that a member is reached."""
        self._lost_s.pop(name, None)

    def disconnected(self, name: str) -> None:
        """Note that it is not."""
        self._lost_s[name] = self._clock_s()

    def judge(self, raft: Raft) -> None:
        """Check that who leads heard a majority, or was elected, while followers may still wait.

        Nor may the links to a majority have ended for longer than followers wait for a leader.
        """
        if raft.role != Role.LEADER:
            return
        if raft.term != self._led_term:
            self._led_term, self._led_from_s = raft.term, self._clock_s()
        waited_s = raft.config.election_timeout_s * raft.config.election_backoff_max
        since_s = self._clock_s() - waited_s
        heard = [name for name, heard_s in self._heard_s.items() if heard_s >= since_s]
        is_heard = raft.configuration.is_quorum([raft.name, *heard])
        if self._led_from_s < since_s and not is_heard:
            raise Violation(f"{raft.name} leads term {raft.term} on, though it is cut off")
        since_s = self._clock_s() - MISSED_MAX * raft.config.heartbeat_s
        lost = [name for name, lost_s in self._lost_s.items() if lost_s < since_s]
        if not raft.configuration.is_quorum({raft.name, *raft.peers} - {*lost}):
            raise Violation(f"{raft.name} leads term {raft.term} on without links to a majority")
