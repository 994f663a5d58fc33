@0xa4c81b90d2e7f366;
# Raft messages between the members of one log.

# A log entry. The first byte of `command` is its kind; see rlog/raft/membership.py.
struct Entry { index @0 :UInt64; term @1 :UInt64; command @2 :Data; }

# A candidate's request for a vote or pre-vote. `isForced` marks a leadership transfer. Until
# bootstrap, `founders` is the candidate's list of initial voters, which must equal the voter's.
struct RequestVote {
  term @0 :UInt64; isPreVote @1 :Bool; isForced @2 :Bool; lastIndex @3 :UInt64; lastTerm @4 :UInt64;
  clusterId @5 :Text; founders @6 :List(Text);
}

# The response to RequestVote. `isAmnesiac` means that the voter is recovering from disk loss and
# may have forgotten earlier votes. If not 0, `removedAt` and `removedTerm` identify a committed
# entry as of which the candidate is not a member.
struct Vote {
  term @0 :UInt64; isPreVote @1 :Bool; isGranted @2 :Bool; isAmnesiac @3 :Bool;
  removedAt @4 :UInt64; removedTerm @5 :UInt64;
}

# Entries or a heartbeat from the leader. `sequence` numbers the heartbeat round, and `last` is the
# leader's last index. In a probe, `held` is the highest index that the receiver has acknowledged to
# this leader, so that the receiver can detect lost data. Otherwise `held` is 0.
struct AppendEntries {
  term @0 :UInt64; sequence @1 :UInt64; committed @2 :UInt64; previousIndex @3 :UInt64;
  previousTerm @4 :UInt64; entries @5 :List(Entry); last @6 :UInt64; clusterId @7 :Text;
  held @8 :UInt64;
}

# The response to AppendEntries or to a complete snapshot. If `until` is not 0, the member is
# recovering, and its responses do not count until it sees that index committed. `patienceMs` is how
# long after contact with the leader the member refuses to vote; 0 means one election timeout.
struct Appended {
  term @0 :UInt64; sequence @1 :UInt64; isMatch @2 :Bool; match @3 :UInt64; hint @4 :UInt64;
  previousIndex @5 :UInt64; until @6 :UInt64; patienceMs @7 :UInt32;
}

# One chunk of a snapshot. `crc` is the CRC-32 of the whole snapshot. `last` and `held` are as in
# AppendEntries, except that `held` is set only for an entry of the current term.
struct InstallSnapshot {
  term @0 :UInt64; sequence @1 :UInt64; index @2 :UInt64; indexTerm @3 :UInt64;
  configurationIndex @4 :UInt64; voters @5 :List(Text); offset @6 :UInt64; chunk @7 :Data;
  isLast @8 :Bool; crc @9 :UInt32; learners @10 :List(Text); clusterId @11 :Text; last @12 :UInt64;
  held @13 :UInt64;
}

# The response to a snapshot chunk. `offset` is the number of bytes received in order; 0 restarts
# the transfer. `until` and `patienceMs` are as in Appended.
struct SnapshotReceived {
  term @0 :UInt64; sequence @1 :UInt64; index @2 :UInt64; offset @3 :UInt64; until @4 :UInt64;
  patienceMs @5 :UInt32;
}

# Asks a follower to campaign at once, for a leadership transfer.
struct TimeoutNow { term @0 :UInt64; }

struct RaftMessage { union {
  unset @0 :Void; requestVote @1 :RequestVote; vote @2 :Vote; appendEntries @3 :AppendEntries;
  appended @4 :Appended; installSnapshot @5 :InstallSnapshot; timeoutNow @6 :TimeoutNow;
  snapshotReceived @7 :SnapshotReceived;
} }
