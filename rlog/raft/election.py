"""Leader election with pre-vote. Each voter counts once, and only after its vote is on disk."""

from rlog.messages import RequestVote, TimeoutNow, Vote
from rlog.raft.base import RaftBase
from rlog.raft.cluster_id import is_bootstrapped
from rlog.raft.syncobj_adapter import Role

# After losing its connection to the leader, a follower campaigns within this many heartbeat
# intervals. The minimum gives a live leader time to reconnect, and the random spread keeps the
# followers from campaigning at the same moment.
MISSED_MIN = 1.5
MISSED_MAX = 2 * MISSED_MIN


class RaftElection(RaftBase):
    """Adds campaigning and voting to a member."""

    _votes: frozenset[str] = frozenset()
    # Votes of recovering members, which may have forgotten an earlier vote.
    _recovering_votes: frozenset[str] = frozenset()
    _pre_term = 0  # The term requested in the running pre-vote, or 0.
    # A candidate whose list of initial voters differs from this member's, and that list.
    bootstrap_conflict: tuple[str, tuple[str, ...]] | None = None

    def disconnected(self, name: str) -> None:
        """Record the end of a connection. If it led to the leader, campaign early."""
        super().disconnected(name)
        if self.role == Role.FOLLOWER and name == self.leader:
            self._leader_contact_s = float(
                "-inf"
            )  # Allow votes until the leader makes contact again.
            missed = MISSED_MIN * (1 + self._rng.random())
            soon_s = self._clock_s() + missed * self.config.heartbeat_s
            self._election_deadline_s = min(self._election_deadline_s, soon_s)

    def campaign(self, *, is_forced: bool = False) -> None:
        """Start a pre-vote, which does not disturb a healthy leader. `is_forced` skips it."""
        self._reset_election_timer()
        if not self._may_campaign():
            self._skip_election()
            return
        if is_forced:
            self._become_candidate(is_forced=True)
            return
        self._become_follower(self.term)
        self._pre_term = self.term + 1
        self._votes = self._recovering_votes = frozenset()
        self._request_votes(self._pre_term, is_pre_vote=True)
        self._count_vote(self._make_vote(self._pre_term, is_pre_vote=True), self.name)

    def _may_campaign(self) -> bool:
        """Whether this member is a voter, or was one and its removal is not committed yet.

        The removal entry may make its log the longest, in which case no other member can win.
        """
        is_leaving = self.name in self._membership.at(self.committed).voters
        return (self.is_voter or is_leaving) and not self.is_removed

    def _skip_election(self) -> None:
        """Forget the unresponsive leader without campaigning, and detect this member's removal."""
        self._become_follower(self.term)
        members = self.committed_members
        if members and self.name not in members and not self.is_recovering:
            # A recovering member is exempt because it replays configurations from before it joined.
            self.is_removed = True

    def _become_candidate(self, *, is_forced: bool) -> None:
        self._become_follower(self.term)
        self._pre_term = 0
        self._votes = self._recovering_votes = frozenset()
        self._leader_contact_s = float("-inf")  # There is no leader to protect from disruption.
        self._reset_election_timer()
        self.role = Role.CANDIDATE
        self._set_term(self.term + 1, self.name)
        if is_forced:
            self._transfer_term = self.term
        self._request_votes(self.term, is_forced=is_forced)
        # The candidate's own vote is delivered to it, and counts, once it is on disk.
        self._send_when_durable(self.name, self._make_vote(self.term))

    def _make_vote(self, term: int, *, is_pre_vote: bool = False, is_granted: bool = True) -> Vote:
        return Vote(term, is_pre_vote, is_granted, is_amnesiac=self.is_recovering)

    def _request_votes(
        self, term: int, *, is_pre_vote: bool = False, is_forced: bool = False
    ) -> None:
        last = self.storage.last
        last_term = self.storage.term_at(last)
        assert last_term is not None
        request = RequestVote(
            term, is_pre_vote, is_forced, last, last_term, self.cluster_id, self._initial_voters
        )
        for name in self.configuration.voters:
            if name != self.name:
                self._send_when_durable(name, request)

    @property
    def _initial_voters(self) -> tuple[str, ...]:
        """The configured initial voters, or an empty tuple after bootstrap."""
        is_known = self.configuration.index or is_bootstrapped(self.cluster_id)
        return () if is_known else self.configuration.voters

    def _on_request_vote(self, name: str, request: RequestVote) -> None:
        if self._is_removed_candidate(name, request):
            self._send_when_durable(name, self._make_removal_notice(request))
            return
        if name not in self.configuration.voters and request.term <= self.term:
            return
        if not request.is_forced and self._has_live_leader():
            if request.is_pre_vote:
                self._send_when_durable(name, Vote(self.term, is_pre_vote=True))
            return
        if self._initial_voters and request.founders and request.founders != self._initial_voters:
            self.bootstrap_conflict = (name, request.founders)
            return  # Quorums of two different lists may not overlap.
        if request.is_pre_vote:
            is_granted = request.term > self.term and self._is_eligible(request)
            term = request.term if is_granted else self.term
            self._send_when_durable(
                name, self._make_vote(term, is_pre_vote=True, is_granted=is_granted)
            )
            return
        if request.term > self.term:
            self._become_follower(request.term)
        if request.is_forced:
            self._transfer_term = max(self._transfer_term, request.term)
        is_granted = self._grant_vote(name, request)
        self._send_when_durable(name, self._make_vote(self.term, is_granted=is_granted))

    def _is_removed_candidate(self, name: str, request: RequestVote) -> bool:
        """Whether the candidate was removed and lacks the entries that would tell it so.

        Such a candidate lacks a committed entry, so it cannot win anyway. If it has since been
        added again, the leader will send it the log.
        """
        if not is_bootstrapped(self.cluster_id) or self.is_recovering:
            return False  # This member's log may be far out of date.
        if name in (*self.configuration.members, *self.committed_members):
            return False
        term, index = self._last_committed()
        return (request.last_term, request.last_index) < (term, index)

    def _make_removal_notice(self, request: RequestVote) -> Vote:
        term, index = self._last_committed()
        return Vote(self.term, request.is_pre_vote, removed_at=index, removed_term=term)

    def _last_committed(self) -> tuple[int, int]:
        """Return the term and index of the last entry that is known to be committed."""
        index = self.committed
        term = self.storage.term_at(index)
        assert term is not None
        return term, index

    def _learn_removal(self, vote: Vote) -> None:
        """Stop campaigning, unless this member's log extends beyond the voter's commit index."""
        last = self.storage.last
        ours = (self.storage.term_at(last) or 0, last)
        if ours < (vote.removed_term, vote.removed_at) and not self._has_live_leader():
            self._become_follower(self.term)
            self._pre_term = 0
            self.is_removed = True

    def _grant_vote(self, name: str, request: RequestVote) -> bool:
        """Cast this term's only vote, or repeat it for the same candidate."""
        if request.term < self.term or not self._is_eligible(request):
            return False
        if not self.voted_for:
            self._set_term(request.term, name)
        if self.voted_for != name:
            return False
        self._reset_election_timer()
        return True

    def _has_live_leader(self) -> bool:
        """Whether there is a live leader that an election would only disrupt."""
        silence_s = self._clock_s() - self._leader_contact_s
        return self.role == Role.LEADER or silence_s < self._leader_lease_s

    def _is_eligible(self, request: RequestVote) -> bool:
        """Whether a candidate's log is recent enough to receive this member's vote.

        A recovering member that knows the cluster id never helps to bootstrap the cluster again.
        """
        is_witness = self.is_recovering and is_bootstrapped(self.cluster_id)
        is_bootstrap = not is_bootstrapped(request.cluster_id)
        return self._is_up_to_date(request) and not (is_witness and is_bootstrap)

    def _become_leader(self) -> None:
        """Take over after a won election. `RaftLeader` implements this."""
        raise NotImplementedError

    def _is_up_to_date(self, request: RequestVote) -> bool:
        last = self.storage.last
        return (request.last_term, request.last_index) >= (self.storage.term_at(last), last)

    def _count_vote(self, vote: Vote, voter: str) -> None:
        """Count a vote, at most once per voter.

        A vote counts if the candidate's configuration lists its sender as a voter. The sender
        itself may not have learned of its promotion yet.
        """
        if vote.removed_at:
            self._learn_removal(vote)
        if not vote.is_granted or voter not in self.configuration.voters:
            return
        if vote.is_pre_vote:
            is_asked = vote.term == self._pre_term == self.term + 1
            if is_asked and self._is_won_with(vote, voter):
                self._become_candidate(is_forced=False)
            return
        is_asked = self.role == Role.CANDIDATE and vote.term == self.term
        if is_asked and self._is_won_with(vote, voter):
            self._become_leader()

    def _is_won_with(self, vote: Vote, voter: str) -> bool:
        """Add a vote and return whether the election is won.

        A candidate needs a quorum of members that are not recovering. Before the bootstrap is known
        to be committed, a unanimous vote also wins, because then no member holds more than the
        candidate. In a restored cluster, a candidate without the bootstrap entry needs a unanimous
        vote, because it may hold only a part of the backup.
        """
        if vote.is_amnesiac:
            self._recovering_votes |= {voter}
        else:
            self._votes |= {voter}
        configuration = self.configuration
        is_bootstrap = not is_bootstrapped(self.cluster_id) and not configuration.index
        if is_bootstrap and configuration.is_unanimous(self._votes | self._recovering_votes):
            return True
        is_partial = is_bootstrap and bool(self.cluster_id) and not self._bootstrap_ids
        return not is_partial and configuration.is_quorum(self._votes)

    def _on_timeout_now(self, name: str, message: TimeoutNow) -> None:
        """Campaign at once: the leader is transferring leadership to this caught-up member."""
        if message.term == self.term and name == self.leader:
            self.campaign(is_forced=True)
