"""Raft state that all roles share: term, membership, connections and the election timer."""

import random
from collections.abc import Callable
from dataclasses import replace
from typing import Protocol

from rlog.config import LogConfig
from rlog.messages import Entry, RaftMessage
from rlog.raft.cluster_id import is_bootstrapped
from rlog.raft.membership import (
    BOOTSTRAP,
    CONFIGURATION,
    Configuration,
    Membership,
    PendingRemoval,
    kind_of,
)
from rlog.raft.pending_messages import PendingMessages
from rlog.raft.read_index import ReadIndexQueue
from rlog.raft.syncobj_adapter import Role, SyncObjAdapter
from rlog.raft.timeout_backoff import TimeoutBackoff
from rlog.storage.log_buffer import LogBuffer
from rlog.storage.rows import Snapshot


class Network(Protocol):
    """The message transport of a member. Delivery is neither guaranteed nor confirmed."""

    def add_peer(self, name: str) -> None:
        """Connect to a member, and reconnect whenever the connection ends."""

    def remove_peer(self, name: str) -> None:
        """Close the connection to a former member."""

    def send(self, name: str, message: RaftMessage) -> None:
        """Send a message, or drop it if the member is not connected."""

    def is_writable(self, name: str) -> bool:
        """Whether the connection has buffer space for more than heartbeats."""


class RaftBase(SyncObjAdapter):
    """The role-independent part of a member: it changes terms and tracks the configuration."""

    _applied_bytes = 0  # Size of the entries applied since the last snapshot began.
    _transfer_term = 0  # The latest term that began with a leadership transfer.

    def __init__(
        self,
        config: LogConfig,
        storage: LogBuffer,
        initial_voters: tuple[str, ...],
        network: Network,
        *,
        clock_s: Callable[[], float],
        rng: random.Random,
    ) -> None:
        self.config = config
        self.storage = storage
        self._network = network
        self._clock_s = clock_s
        self._rng = rng
        self._pending = PendingMessages()
        self._reads = ReadIndexQueue()
        self._leader_contact_s = float("-inf")
        # For this long after the last contact with the leader, this member refuses to vote.
        self._leader_lease_s = 0.0
        self._backoff = TimeoutBackoff(config.election_backoff_max)
        self._membership = Membership(Configuration(0, tuple(sorted(initial_voters))))
        # Cluster ids by the index of their bootstrap entry. A recovered log has several.
        self._bootstrap_ids: dict[int, str] = {}
        # Removed members to which this leader still replicates.
        self._removals: dict[str, PendingRemoval] = {}
        # The other members, sorted so that simulations are deterministic.
        self.peers: tuple[str, ...] = ()
        self._connected: dict[str, None] = {}  # The peers that are connected, as an ordered set.
        # The time at which each disconnected peer lost its connection.
        self._disconnected_s: dict[str, float] = {}
        self.is_removed = False  # Whether this member has learned that it was removed.
        super().__init__(config, storage, self._clock_s() + self._random_timeout_s())
        self._load_membership()
        self._reset_election_timer()  # Loading a long log may have used up the timeout.

    # Public state

    @property
    def name(self) -> str:
        """This member's name, which is its address."""
        return self.config.name

    @property
    def configuration(self) -> Configuration:
        """The configuration in force, committed or not."""
        return self._membership.newest

    @property
    def committed_members(self) -> tuple[str, ...]:
        """The members of the latest configuration that is known to be committed."""
        return self._membership.at(self.committed).members

    @property
    def is_voter(self) -> bool:
        """Whether this member is a voter in the configuration in force."""
        return self.name in self.configuration.voters

    @property
    def cluster_id(self) -> str:
        """The id of this member's cluster; see `rlog.raft.cluster_id`.

        The id is known once the bootstrap entry is committed, or once a leader has sent it to a
        recovering member.
        """
        return self.storage.member_state.cluster_id

    @property
    def is_recovering(self) -> bool:
        """Whether this member may have lost the disk that held its votes and acknowledgements.

        A new member is indistinguishable from one that lost its disk, so it also counts as
        recovering.
        """
        member_state = self.storage.member_state
        is_blank = not self.storage.last and not member_state.cluster_id
        return is_blank or bool(member_state.recovery_index)

    def connected(self, name: str) -> None:
        """Record a new connection to `name`. Messages sent earlier may have been lost."""
        self._connected[name] = None
        self._disconnected_s.pop(name, None)
        super().connected(name)

    def disconnected(self, name: str) -> None:
        """Record that the connection to `name` has ended."""
        self._connected.pop(name, None)
        if name in self.peers:
            self._disconnected_s[name] = self._clock_s()
        super().disconnected(name)

    # Membership

    def _load_membership(self) -> None:
        """Load the configuration from the snapshot, then from the entries, committed or not."""
        storage = self.storage
        snapshot = storage.snapshot
        if snapshot.index:
            known = configuration_of(snapshot)
            self._membership.install(known, snapshot.index, is_continued=False)
        index = max(storage.first, snapshot.index + 1)
        while index <= storage.last:
            entries = storage.range(index, storage.last + 1)
            for entry in entries:
                self._track_entry(entry)
            index += len(entries)
        self._apply_configuration()

    def _apply_configuration(self) -> None:
        """Open and close connections to match the configuration in force."""
        reached = (*self.configuration.members, *self._removals)
        wanted = set(reached) - {self.name}
        for name in sorted(wanted.difference(self.peers)):
            self._network.add_peer(name)
        for name in sorted(set(self.peers) - wanted):
            self._network.remove_peer(name)
        self.peers = tuple(sorted(wanted))
        self._set_other_nodes(self.peers)
        self._disconnected_s = {
            name: at_s for name, at_s in self._disconnected_s.items() if name in self.peers
        }

    def _append_entry(self, entry: Entry) -> None:
        self.storage.add(entry)
        if self._track_entry(entry):
            self._apply_configuration()

    def _track_entry(self, entry: Entry) -> bool:
        """Track a configuration or bootstrap entry. Return whether it changes the membership."""
        kind = kind_of(entry.command)
        if kind == CONFIGURATION:
            self._membership.append(entry.index, entry.command)
        elif kind == BOOTSTRAP:
            self._bootstrap_ids[entry.index] = entry.command[1:].decode()
        return kind == CONFIGURATION

    def _truncate(self, index: int) -> None:
        assert index > self.committed, f"cannot truncate the committed entry {index}"
        self.storage.truncate(index)
        self._membership.truncate(index)
        self._bootstrap_ids = {i: name for i, name in self._bootstrap_ids.items() if i < index}
        self._apply_configuration()

    # Terms and timers

    def _become_follower(self, term: int, leader: str = "") -> None:
        """Become a follower of `leader` in `term`. An empty name means that it is unknown."""
        if term > self.term:
            self._set_term(term)
        if self.role != Role.FOLLOWER:
            self._reset_election_timer()
        self.role = Role.FOLLOWER
        self.leader = leader
        if leader:
            self._record_leader(leader)
        self._reads.fail_all()
        if self._removals:
            self._removals.clear()
            self._apply_configuration()

    def step_down(self) -> None:
        """Give up leadership and become a follower in the current term."""
        self._become_follower(self.term)

    def _reset_election_timer(self) -> None:
        self._election_deadline_s = self._clock_s() + self._random_timeout_s()

    def _random_timeout_s(self) -> float:
        return self._election_timeout_s + self.config.election_timeout_s * self._rng.random()

    @property
    def _election_timeout_s(self) -> float:
        """The current election timeout, including backoff."""
        return self.config.election_timeout_s * self._backoff.factor(self._clock_s())

    def _record_leader(self, name: str) -> None:
        alive = frozenset((self.name, *self._connected))
        is_transfer = self.term == self._transfer_term
        self._backoff.record_leader(name, alive, self._clock_s(), is_transfer=is_transfer)

    def _commit(self, index: int) -> None:
        if index > self.committed:
            before, self.committed = self.committed, index
            self.storage.set_committed(index)
            for bootstrap_index, cluster_id in self._bootstrap_ids.items():
                if before < bootstrap_index <= index:
                    self._set_cluster_id(cluster_id)

    def _set_cluster_id(self, cluster_id: str) -> None:
        """Store the cluster id permanently, once its bootstrap entry is committed.

        An id that is already stored is kept, because the log may contain ids from before a
        recovery.
        """
        if is_bootstrapped(cluster_id) and not is_bootstrapped(self.cluster_id):
            self.storage.set_member_state(replace(self.storage.member_state, cluster_id=cluster_id))

    def _send_when_durable(self, name: str, message: RaftMessage) -> None:
        """Queue a message until the current term and vote are on disk."""
        self._pending.add(self.storage.term_version, name, message)


def configuration_of(snapshot: Snapshot) -> Configuration:
    """Return the configuration that was in force at a snapshot's index."""
    return Configuration(snapshot.configuration_index, snapshot.voters, snapshot.learners)
