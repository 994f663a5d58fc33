"""The settings of one member of a replicated log."""

import secrets
from dataclasses import dataclass, field

from rlog.core.versions import FIRST

ELECTION_TIMEOUT_S = 0.5


def generate_cluster_id() -> str:
    """Return a random cluster id."""
    return secrets.token_hex(8)


@dataclass(frozen=True, slots=True)
class LogConfig:
    """The settings of one member. A member's name is the address at which its peers reach it."""

    # This member's name: the address, as host:port, at which its peers reach it.
    name: str
    # The initial voters, which bootstrap the log together. Empty if this member joins a cluster.
    voters: tuple[str, ...]
    # The directory that holds this member's data file.
    directory: str
    # The cluster's name. A data directory that belongs to another cluster is refused.
    cluster: str = ""
    # Seconds without contact from the leader before a follower starts an election. The actual wait
    # is random, up to twice this value. The leader sends five heartbeats per timeout.
    election_timeout_s: float = ELECTION_TIMEOUT_S
    # The largest factor by which the election timeout grows after a leader was replaced only
    # because it was slow. 1 disables this backoff.
    election_backoff_max: int = 1
    # The maximum number of appends in flight. The default hides a round trip and an fsync.
    window_max: int = 64
    # The maximum size of one payload in bytes. With its headers it must fit in a 1 MiB frame.
    payload_bytes_max: int = 896 << 10
    # The maximum bytes of entries in one replication message. A larger entry is sent by itself.
    batch_bytes: int = 256 << 10
    # The number of entries between two snapshots. It is multiplied by one for each 64 MiB of state,
    # at most by ten.
    snapshot_entries: int = 20_000
    # The bytes of entries after which a snapshot is taken, whatever their number. It is scaled up
    # for a large state, and down to as little as a quarter for a small one.
    snapshot_bytes: int = 64 << 20
    # The number of entries kept before the latest snapshot, so that a follower that is slightly
    # behind can catch up without a snapshot transfer.
    keep_entries: int = 5_000
    # Members of the existing cluster to which this member will be added. Used if `voters` is empty.
    join: tuple[str, ...] = ()
    # The highest version of the log's content that this member supports.
    version: int = FIRST
    # The word for a member in log lines, such as "master".
    noun: str = "master"
    # The id that the cluster gets if this member bootstraps it. The default is random.
    proposed_id: str = field(default_factory=generate_cluster_id)

    def __post_init__(self) -> None:
        if len(set(self.voters)) != len(self.voters) or not (self.voters or self.join):
            raise ValueError(f"voters must be named once each, not {','.join(self.voters)!r}")
        for name in (self.name, *self.voters, *self.join):
            if not name or set(name) & set(",;\n"):
                raise ValueError(f"invalid member name {name!r}: use its address, host:port")
        if self.election_timeout_s <= 0:
            raise ValueError("election_timeout_s must be positive")

    @property
    def heartbeat_s(self) -> float:
        """The interval between the leader's heartbeats."""
        return self.election_timeout_s / 5
