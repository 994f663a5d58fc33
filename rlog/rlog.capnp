@0xa4c81b90d2e7f366;
# Raft messages between the members of one log.

struct Entry { index @0 :UInt64; term @1 :UInt64; command @2 :Data; }
# founders: the candidate's list of initial voters, sent until bootstrap. All initial members must
# have the same list.
struct RequestVote {
  term @0 :UInt64; isPreVote @1 :Bool; isForced @2 :Bool; lastIndex @3 :UInt64; lastTerm @4 :UInt64; clusterId @5 :Text; founders @6 :List(Text);
}
# isAmnesiac: the voter is recovering from disk loss and may have forgotten earlier votes.
# removedAt, removedTerm: a committed entry as of which the candidate is not a member; 0 if the
#  voter knows of none.
struct Vote { term @0 :UInt64; isPreVote @1 :Bool; isGranted @2 :Bool; isAmnesiac @3 :Bool; removedAt @4 :UInt64; removedTerm @5 :UInt64; }
# last: the leader's last index when it sent the message.
# held: the highest index that the receiver has acknowledged to this leader, or 0. It is sent with
#  probes and snapshots so that the receiver can detect lost data. In InstallSnapshot it is set only
#  for an entry of the current term.
struct AppendEntries {
  term @0 :UInt64; sequence @1 :UInt64; committed @2 :UInt64; previousIndex @3 :UInt64; previousTerm @4 :UInt64; entries @5 :List(Entry);
  last @6 :UInt64; clusterId @7 :Text; held @8 :UInt64;
}
# until: the index that a recovering member must see committed before its responses count; 0 if they
# count.
# patienceMs: how long after contact with the leader the member refuses to vote; 0 means one
#  election timeout.
struct Appended {
  term @0 :UInt64; sequence @1 :UInt64; isMatch @2 :Bool; match @3 :UInt64; hint @4 :UInt64; previousIndex @5 :UInt64; until @6 :UInt64;
  patienceMs @7 :UInt32;
}
struct InstallSnapshot {
  term @0 :UInt64; sequence @1 :UInt64; index @2 :UInt64; indexTerm @3 :UInt64;
  # CRC-32 of the whole snapshot.
  configurationIndex @4 :UInt64; voters @5 :List(Text); offset @6 :UInt64; chunk @7 :Data; isLast @8 :Bool; crc @9 :UInt32;
  learners @10 :List(Text); clusterId @11 :Text; last @12 :UInt64; held @13 :UInt64;
}
# offset: the number of bytes of the snapshot received in order; 0 restarts the transfer.
struct SnapshotReceived { term @0 :UInt64; sequence @1 :UInt64; index @2 :UInt64; offset @3 :UInt64; until @4 :UInt64; patienceMs @5 :UInt32; }
struct TimeoutNow { term @0 :UInt64; }

struct RaftMessage { union {
  unset @0 :Void; requestVote @1 :RequestVote; vote @2 :Vote; appendEntries @3 :AppendEntries; appended @4 :Appended;
  installSnapshot @5 :InstallSnapshot; timeoutNow @6 :TimeoutNow; snapshotReceived @7 :SnapshotReceived;
} }
