"""Membership changes: one voter at a time, and never at the cost of the quorum."""

from dataclasses import dataclass

from protocol.errors import NotLeader, Overloaded
from rlog.raft.leader import RaftLeader
from rlog.raft.membership import (
    MEMBERS_MAX,
    REMOVAL_TIMEOUTS,
    Configuration,
    PendingRemoval,
    configuration_command,
)
from rlog.raft.syncobj_adapter import Role

LAG_MAX = 64  # Entries. A learner this close has caught up by the time its promotion commits.


class ChangeRefused(Exception):
    """A membership change is unsafe. The message says how to proceed.

    `reason` is REFUSED, or LAGGING or SILENT for a condition that may clear up by itself.
    """

    def __init__(self, text: str, reason: str = "REFUSED") -> None:
        super().__init__(text)
        self.reason = reason


@dataclass(frozen=True, slots=True)
class MemberStatus:
    """The leader's view of one member."""

    name: str
    is_voter: bool
    is_answering: bool  # It responds, and its responses count towards the quorum.
    is_recovering: bool  # It is new or lost its disk, and is still catching up.
    lag: int  # The number of entries that it has not acknowledged.


class RaftConfChange(RaftLeader):
    """Adds membership changes to the leader.

    `add_learner`, `promote` and `remove` return the index whose commit makes the change final. If
    the change has already been made, they return the index of the current configuration.

    Raises: NotLeader; Overloaded while another change is in progress; ChangeRefused.
    """

    def add_learner(self, name: str) -> int:
        """Add a learner, which receives the log but does not vote."""
        known = self._changeable_configuration()
        if name in known.members:
            return known.index
        if name == self.name:
            raise Overloaded(f"{name} was removed while leading; retry after it has stepped down")
        if len(known.members) >= MEMBERS_MAX:
            raise ChangeRefused(f"there are {MEMBERS_MAX} members already; remove one first")
        self._removals.pop(name, None)
        return self._change(known.voters, (*known.learners, name))

    def promote(self, name: str) -> int:
        """Make a learner a voter, provided that it responds and has nearly caught up."""
        known = self._changeable_configuration()
        if name in known.voters:
            return known.index
        if name not in known.learners:
            raise ChangeRefused(f"{name} is not a learner; add it first")
        trusted = self._progress[name].trusted
        if not self._is_connected(name) or (trusted.match and name not in self._active_members()):
            text = f"{name} does not respond; check that it is running and can reach the leader"
            raise ChangeRefused(text, "SILENT")
        lag = self.storage.last - trusted.match
        if not trusted.match or lag > LAG_MAX:
            text = f"{name} is {lag} entries behind; promote it when it has caught up"
            raise ChangeRefused(text, "LAGGING")
        # The active voters were a quorum, and they remain one with the responsive new voter.
        rest = tuple(n for n in known.learners if n != name)
        return self._change((*known.voters, name), rest)

    def remove(self, name: str) -> int:
        """Remove a member. A leader that removes itself transfers leadership after the commit."""
        index, known = self.check_removal(name), self.configuration
        if name not in known.members:
            return index
        voters = tuple(n for n in known.voters if n != name)
        if name != self.name:
            until_s = self._clock_s() + REMOVAL_TIMEOUTS * self.config.election_timeout_s
            self._removals[name] = PendingRemoval(self.storage.last + 1, until_s)
        return self._change(voters, tuple(n for n in known.learners if n != name))

    def check_removal(self, name: str) -> int:
        """Refuse a removal that would leave the remaining voters without a quorum."""
        known = self._changeable_configuration()
        if known.voters == (name,):
            raise ChangeRefused(f"{name} is the last voter; promote another one first")
        if name in known.voters:
            self._check_majority(tuple(n for n in known.voters if n != name))
        return known.index

    def check_successor(self, name: str) -> None:
        """Refuse a leadership transfer to a member that cannot lead now."""
        known = self._changeable_configuration()
        if name not in known.voters:
            raise ChangeRefused(f"{name} is not a voter; name one of {', '.join(known.voters)}")
        if name not in self._active_members():
            raise ChangeRefused(f"{name} does not respond; name a voter that does")

    def member_statuses(self) -> tuple[MemberStatus, ...]:
        """Return the status of each member, or an empty tuple if this member does not lead."""
        if self.role != Role.LEADER:
            return ()
        known, active = self.configuration, self._active_members()
        views = []
        for name in known.members:
            is_me = name == self.name
            progress = None if is_me else self._progress[name]
            views.append(
                MemberStatus(
                    name,
                    name in known.voters,
                    name in active,
                    progress is not None and progress.is_recovering,
                    self.storage.last - progress.match if progress is not None else 0,
                )
            )
        return tuple(views)

    # Helpers

    def _changeable_configuration(self) -> Configuration:
        """Return the current configuration, or raise if it may not be changed now."""
        if self.role != Role.LEADER:
            raise NotLeader(self.leader)
        if not self._is_commit_known or self.committed < self.configuration.index:
            raise Overloaded("another membership change is in progress")
        return self.configuration

    def _change(self, voters: tuple[str, ...], learners: tuple[str, ...]) -> int:
        # Quorums of the old and new configuration must overlap, or two leaders could be elected.
        assert len(set(voters) ^ set(self.configuration.voters)) <= 1
        return self._append(configuration_command(voters, learners))

    def _check_majority(self, voters: tuple[str, ...]) -> None:
        """Refuse a set of voters in which the responsive members would not form a quorum.

        `_active_members` also includes members that a new leader has not heard from yet and, for a
        short time, members that lost their disk. Neither kind counts here.
        """
        after, known = Configuration(0, voters), self._progress
        active = [
            name
            for name in self._active_members()
            if name == self.name or (known[name].trusted.sequence and not known[name].is_recovering)
        ]
        if not after.is_quorum(active):
            unresponsive = ", ".join(name for name in voters if name not in active)
            raise ChangeRefused(
                f"the remaining {len(voters)} voters would have no quorum because {unresponsive} "
                "did not respond; start or remove those members first"
            )

    def _is_connected(self, name: str) -> bool:
        return name in self._connected
