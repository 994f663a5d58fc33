@0xa95c1e7b30d84f62;
using S = import "/rlog/spaces.capnp";
# The events of a standalone log. Structs and the union only grow, so that every existing log stays
# readable.

struct LeadershipTaken { term @0 :UInt64; address @1 :Text; }
# `origin` distinguishes this log from others with the same name, and survives recovery.
struct LogFounded { origin @0 :Text; }
# The log's tail was lost, so counters skip ahead (see rlog/kv/restore_floor.py).
struct LogRestored { revisionsSkipped @0 :UInt64; logId @1 :Text; floor @2 :UInt64; }

struct LogEvent { union {
  unset @0 :Void;
  leadershipTaken @1 :LeadershipTaken; logFounded @2 :LogFounded; logRestored @3 :LogRestored;
  spaceOpened @4 :S.SpaceOpened; spaceChanged @5 :S.SpaceChanged; spaceRemoved @6 :S.SpaceRemoved;
  leaseAcquired @7 :S.LeaseAcquired; leaseEnded @8 :S.LeaseEnded;
  journalClaimed @9 :S.JournalClaimed; recordsAppended @10 :S.RecordsAppended; journalTruncated @11 :S.JournalTruncated;
  keysStored @12 :S.KeysStored;
} }
struct LogBatch { stampNs @0 :Int64; events @1 :List(LogEvent); }
