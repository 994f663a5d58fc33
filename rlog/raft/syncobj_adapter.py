"""The only code that uses pysyncobj's private names.

A `pysyncobj.SyncObj` holds the member's volatile Raft variables, and four of its methods update
them. It is never ticked and never given a message, so none of its election, replication or commit
code runs: the other modules of this package implement those. docs/internals/rlog.md lists the
defects that are the reason, and tests/unit/rlog/raft/test_syncobj_adapter.py traces a failover to
check which functions run.
"""

import _socket
import socket
from enum import IntEnum
from typing import Any

import pysyncobj
from pysyncobj.journal import Journal
from pysyncobj.node import Node
from pysyncobj.transport import Transport
from pysyncobj.version import VERSION

from rlog.config import LogConfig
from rlog.storage.log_buffer import LogBuffer

# Importing pysyncobj replaces this function with a Windows version for the whole process.
socket.inet_ntop = _socket.inet_ntop

PINNED_VERSION = "0.3.17"
# The private attributes and methods of `SyncObj` that the adapter uses. They are checked at start,
# because assigning to an attribute that the library has renamed would not fail.
PRIVATE_NAMES = (
    "noopIDx",
    "onNodeConnected",
    "onNodeDisconnected",
    "otherNodes",
    "raftCommitIndex",
    "raftCurrentTerm",
    "raftElectionDeadline",
    "raftLastApplied",
    "raftLeader",
    "raftLog",
    "raftState",
    "setCurrentTerm",
    "setState",
    "votedForNodeId",
)


class Role(IntEnum):
    """The Raft roles, numbered as in pysyncobj."""

    FOLLOWER = 0
    CANDIDATE = 1
    LEADER = 2


ROLES = tuple(Role)  # Indexing this tuple is much faster than calling `Role(number)`.


class _TermJournal(Journal):  # type: ignore[misc]  # pysyncobj is untyped
    """A pysyncobj journal that forwards the term and vote to the log store."""

    def __init__(self, storage: LogBuffer) -> None:
        self._storage = storage

    def __len__(self) -> int:
        return self._storage.last - self._storage.base_index

    def setCurrentTerm(self, term: int, vote: str | None) -> None:  # noqa: N802  # library's name
        self._storage.set_term(term, vote or "")


class SyncObjAdapter:
    """Exposes the private Raft variables of a `SyncObj` as ordinary, typed properties."""

    def __init__(self, config: LogConfig, storage: LogBuffer, election_deadline_s: float) -> None:
        """Start as a follower, with the term, vote and indexes found in `storage`."""
        assert VERSION == PINNED_VERSION, f"pysyncobj {PINNED_VERSION} is required, not {VERSION}"
        # The abstract transport carries nothing: messages go through `rlog.raft.base.Network`.
        transport = Transport(None, None, [])
        syncobj: Any = pysyncobj.SyncObj(
            config.name, [], _make_conf(config), nodeClass=Node, transport=transport
        )
        missing = [name for name in PRIVATE_NAMES if not hasattr(syncobj, f"_SyncObj__{name}")]
        assert not missing, f"pysyncobj lacks the private names {missing}"
        syncobj._SyncObj__raftLog = _TermJournal(storage)
        syncobj._SyncObj__raftCurrentTerm = storage.term
        syncobj._SyncObj__votedForNodeId = storage.vote or None
        self._syncobj = syncobj
        self.committed = storage.committed
        self.applied = storage.snapshot.index
        self._election_deadline_s = election_deadline_s

    @property
    def term(self) -> int:
        """The highest term seen."""
        term: int = self._syncobj._SyncObj__raftCurrentTerm
        return term

    @property
    def voted_for(self) -> str:
        """The candidate that received this member's vote in this term, or an empty string."""
        return self._syncobj._SyncObj__votedForNodeId or ""

    @property
    def role(self) -> Role:
        """This member's current role."""
        number: int = self._syncobj._SyncObj__raftState
        return ROLES[number]

    @role.setter
    def role(self, role: Role) -> None:
        self._syncobj._SyncObj__setState(role)

    @property
    def leader(self) -> str:
        """The leader of the current term, or an empty string if it is unknown."""
        leader = self._syncobj._SyncObj__raftLeader
        return "" if leader is None else str(leader.id)

    @leader.setter
    def leader(self, name: str) -> None:
        self._syncobj._SyncObj__raftLeader = Node(name) if name else None

    @property
    def committed(self) -> int:
        """The highest index that is known to be committed."""
        index: int = self._syncobj._SyncObj__raftCommitIndex
        return index

    @committed.setter
    def committed(self, index: int) -> None:
        self._syncobj._SyncObj__raftCommitIndex = index

    @property
    def applied(self) -> int:
        """The highest index that was delivered to the reader or skipped as an internal entry."""
        index: int = self._syncobj._SyncObj__raftLastApplied
        return index

    @applied.setter
    def applied(self, index: int) -> None:
        self._syncobj._SyncObj__raftLastApplied = index

    @property
    def _noop_index(self) -> int:
        """The index of the first entry of this member's latest term as leader, or 0."""
        return self._syncobj._SyncObj__noopIDx or 0

    @_noop_index.setter
    def _noop_index(self, index: int) -> None:
        self._syncobj._SyncObj__noopIDx = index

    @property
    def _election_deadline_s(self) -> float:
        """The time after which this member campaigns, unless it leads."""
        deadline_s: float = self._syncobj._SyncObj__raftElectionDeadline
        return deadline_s

    @_election_deadline_s.setter
    def _election_deadline_s(self, deadline_s: float) -> None:
        self._syncobj._SyncObj__raftElectionDeadline = deadline_s

    def _set_term(self, term: int, vote: str = "") -> None:
        """Set the term and vote, and queue them for the disk."""
        self._syncobj._SyncObj__setCurrentTerm(term, vote or None)

    def _set_other_nodes(self, names: tuple[str, ...]) -> None:
        """Set the library's list of the other members."""
        self._syncobj._SyncObj__otherNodes = {Node(name) for name in names}

    def connected(self, name: str) -> None:
        """Record a new connection to `name`."""
        self._syncobj._SyncObj__onNodeConnected(Node(name))

    def disconnected(self, name: str) -> None:
        """Record that the connection to `name` has ended."""
        self._syncobj._SyncObj__onNodeDisconnected(Node(name))


def _make_conf(config: LogConfig) -> Any:
    """Return a `SyncObjConf` with which the library starts no thread and opens no file."""
    return pysyncobj.SyncObjConf(
        autoTick=False,
        pollerType="select",  # This poller holds no file descriptor.
        raftMinTimeout=config.election_timeout_s,
        raftMaxTimeout=2 * config.election_timeout_s,
        appendEntriesPeriod=config.heartbeat_s,
        leaderFallbackTimeout=config.election_timeout_s,
        connectionTimeout=4 * config.election_timeout_s,
    )
