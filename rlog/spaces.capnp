@0xb7e05d4a9c3f1826;
# Requests, responses and log events of the key-value store. A space is a namespace of keys, leases
# and journals that belongs to one principal.

# A transaction's condition that `key` has this version. Version 0 means that the key must not
# exist.
struct Condition { key @0 :Text; version @1 :UInt64; }
# A transaction's condition that the lease is held with this fencing token.
struct Fence { lease @0 :Text; token @1 :UInt64; }
# Stores `value` under `key`, or deletes the key if `isExpunged`. If `lease` names a lease, the key
# is deleted when that lease ends.
struct Change { key @0 :Text; value @1 :Data; isExpunged @2 :Bool; lease @3 :Text; }
# A stored key. `version` is the revision that last wrote it, and `lease` is the lease that it is
# attached to, if any.
struct Item { key @0 :Text; value @1 :Data; version @2 :UInt64; lease @3 :Text; }

# Apply all changes atomically if the conditions and fences hold. `token` makes retries idempotent:
# a repeated token from the same principal gets the first response.
struct Transact {
  call @0 :UInt64; space @1 :Text; token @2 :Text;
  conditions @3 :List(Condition); fences @4 :List(Fence); changes @5 :List(Change);
  usesReserve @6 :Bool;           # The principal's quota and reserve apply, in place of the space's quota.
}
# Store values atomically, without conditions. The columnar form is encoded and decoded four times
# as fast as a list of changes.
# `keys` has one key per line.
struct Store { call @0 :UInt64; space @1 :Text; token @2 :Text; keys @3 :Text; values @4 :Packed; }
# Fetch keys. `keys` has one key per line.
struct Fetch { call @0 :UInt64; space @1 :Text; keys @2 :Text; }
struct ListNames { call @0 :UInt64; space @1 :Text; prefix @2 :Text; after @3 :Text; }
# Read the changes after revision `after`. If there are none, wait up to `waitNs` for one.
struct ReadChanges { call @0 :UInt64; space @1 :Text; prefix @2 :Text; after @3 :UInt64; waitNs @4 :Int64; }
struct AcquireLease { call @0 :UInt64; space @1 :Text; name @2 :Text; holder @3 :Text; ttlNs @4 :Int64; }
struct RenewLease { call @0 :UInt64; space @1 :Text; name @2 :Text; token @3 :UInt64; }
struct ReleaseLease { call @0 :UInt64; space @1 :Text; name @2 :Text; token @3 :UInt64; }
struct RemoveSpace { call @0 :UInt64; space @1 :Text; token @2 :Text; }

# Become the only writer of a journal, an append-only sequence of records whose positions are never
# reused.
struct ClaimJournal { call @0 :UInt64; space @1 :Text; token @2 :Text; name @3 :Text; writer @4 :Text; }
# A list of byte strings: their concatenation, and each one's size as 4 little-endian bytes.
struct Packed { contents @0 :Data; sizes @1 :Data; }
struct AppendRecords {
  call @0 :UInt64; space @1 :Text; token @2 :Text; name @3 :Text;
  epoch @4 :UInt64;               # The epoch from the claim. An older epoch is refused.
  position @5 :UInt64;            # The position that the first record must get. 0: any position.
  fences @6 :List(Fence); records @7 :Packed;
  usesReserve @8 :Bool;           # As in `Transact`. The response then has the quotas.
}
# Delete the records before position `first`.
struct TruncateJournal { call @0 :UInt64; space @1 :Text; name @2 :Text; epoch @3 :UInt64; first @4 :UInt64; }
# Read records from `position` (0: the first retained one). If there are none, wait up to `waitNs`
# for one.
struct ReadRecords { call @0 :UInt64; space @1 :Text; name @2 :Text; position @3 :UInt64; waitNs @4 :Int64; }
# List the leases and journals of a space.
struct DescribeSpace { call @0 :UInt64; space @1 :Text; }

struct Transacted { call @0 :UInt64; revision @1 :UInt64; }
# The items that exist among the first `considered` requested keys.
struct Fetched {
  call @0 :UInt64; items @1 :List(Item); revision @2 :UInt64; considered @3 :UInt32;
  # `keys`, `values` and `versions` hold the items without a lease as columns: one key per line and
  # 8 bytes per version.
  keys @4 :Text; values @5 :Packed; versions @6 :Data;
}
struct Names { call @0 :UInt64; names @1 :List(Text); isMore @2 :Bool; revision @3 :UInt64; }
# The changes of one revision. On the wire, the values of a `Store` are in `keys` and `values`;
# `StateClient` merges them into `changes`.
struct Revision { number @0 :UInt64; changes @1 :List(Change); keys @2 :List(Text); values @3 :List(Data); }
# The response to `ReadChanges`, which is complete up to `revision`.
struct Changes { call @0 :UInt64; revisions @1 :List(Revision); revision @2 :UInt64; isMore @3 :Bool; }
struct Leased { call @0 :UInt64; token @1 :UInt64; }
struct Claimed { call @0 :UInt64; epoch @1 :UInt64; next @2 :UInt64; }
# The leader's size limits, for a writer that limits its own growth. All are 0 if it reports none.
struct SpaceQuotas {
  spaceBytes @0 :UInt64;          # The setting `space_bytes_max`.
  schedulerBytes @1 :UInt64;      # The setting `scheduler_bytes_max`.
  principalBytes @2 :UInt64;      # The setting `principal_bytes_max`.
  reserveBytes @3 :UInt64;        # The setting `principal_reserve_bytes`.
  elsewhereBytes @4 :UInt64;      # The size of the principal's other spaces.
}
# `last` is the position of the last appended record.
struct Appended { call @0 :UInt64; last @1 :UInt64; quotas @2 :SpaceQuotas; }
# A page of journal records that starts at `position`. `first` is the first retained position,
# `next` the position of the next append, and `epoch` that of the latest claim.
struct Records { call @0 :UInt64; position @1 :UInt64; records @2 :Packed; first @3 :UInt64; next @4 :UInt64; epoch @5 :UInt64; }
# A lease with its holder, fencing token, TTL and number of attached keys.
struct LeaseView { name @0 :Text; holder @1 :Text; token @2 :UInt64; ttlNs @3 :Int64; keys @4 :UInt32; }
# A journal with its writer, epoch, bounds and number of records.
struct JournalView { name @0 :Text; writer @1 :Text; epoch @2 :UInt64; first @3 :UInt64; next @4 :UInt64; records @5 :UInt64; }
# The leases and journals of a space. Each list is cut off at 1,000 entries or 256 KiB.
struct SpaceDescribed { call @0 :UInt64; leases @1 :List(LeaseView); journals @2 :List(JournalView); }
struct SpaceRefused { call @0 :UInt64; reason @1 :Text; text @2 :Text; }

struct SpaceRequest { union {
  unset @0 :Void; transact @1 :Transact; fetch @2 :Fetch; listNames @3 :ListNames; readChanges @4 :ReadChanges;
  acquireLease @5 :AcquireLease; renewLease @6 :RenewLease; releaseLease @7 :ReleaseLease; removeSpace @8 :RemoveSpace;
  claimJournal @9 :ClaimJournal; appendRecords @10 :AppendRecords; truncateJournal @11 :TruncateJournal; readRecords @12 :ReadRecords;
  describeSpace @13 :DescribeSpace; store @14 :Store;
} }
struct SpaceAnswer { union {
  unset @0 :Void; transacted @1 :Transacted; fetched @2 :Fetched; names @3 :Names; changes @4 :Changes; leased @5 :Leased;
  spaceRefused @6 :SpaceRefused; claimed @7 :Claimed; appended @8 :Appended; records @9 :Records;
  spaceDescribed @10 :SpaceDescribed;
} }

# Events, as stored in the log.
struct SpaceOpened { space @0 :Text; owner @1 :Text; }
struct SpaceChanged { space @0 :Text; token @1 :Text; changes @2 :List(Change); }
# The columns are those of `Store`.
struct KeysStored { space @0 :Text; token @1 :Text; keys @2 :Text; values @3 :Packed; }
struct LeaseAcquired { space @0 :Text; name @1 :Text; holder @2 :Text; ttlNs @3 :Int64; }
struct LeaseEnded { space @0 :Text; name @1 :Text; }
struct SpaceRemoved { space @0 :Text; token @1 :Text; }
struct JournalClaimed { space @0 :Text; name @1 :Text; writer @2 :Text; token @3 :Text; }
struct RecordsAppended { space @0 :Text; name @1 :Text; token @2 :Text; records @3 :Packed; }
struct JournalTruncated { space @0 :Text; name @1 :Text; first @2 :UInt64; }
