@0x8e1d5fb3c6a90277;
using V = import "/protocol/values.capnp";
using S = import "/rlog/spaces.capnp";
# The events in the masters' log. Structs and the union only grow, so every existing log stays
# readable.

struct LeadershipTaken { term @0 :UInt64; address @1 :Text; }
struct FrameworkSubscribed {
  frameworkId @0 :Text; token @1 :Text; name @2 :Text; principal @3 :Text; user @4 :Text; hostname @5 :Text;
  roles @6 :List(Text); failoverTimeoutNs @7 :Int64; labels @8 :List(V.Label); epoch @9 :UInt64;
  capabilities @10 :List(Text); webUrl @11 :Text; opaque @12 :Data;
}
struct FrameworkDisconnected { frameworkId @0 :Text; }
# The scheduler left. Unless it subscribes again, the framework is removed when its last task ends.
struct FrameworkLeft { frameworkId @0 :Text; }
struct FrameworkRemoved { frameworkId @0 :Text; reason @1 :Text; }
struct RolesSuppressed { frameworkId @0 :Text; roles @1 :List(Text); }
struct RolesRevived { frameworkId @0 :Text; roles @1 :List(Text); }
# Replaces the framework's complete list of roles.
struct RolesSet { frameworkId @0 :Text; roles @1 :List(Text); }
struct AgentAdmitted {
  agentId @0 :Text; hostname @1 :Text; address @2 :Text; principal @3 :Text;
  resources @4 :V.Resources; attributes @5 :List(V.Attribute); bootId @6 :Text; version @7 :Text; isolation @8 :List(Text);
  reserved @9 :List(V.StaticReservation);
}
struct AgentUnreachable { agentId @0 :Text; }
struct TaskLaunched { launch @0 :UInt64; frameworkId @1 :Text; agentId @2 :Text; role @3 :Text; description @4 :V.TaskDescription; draws @5 :List(V.Draw); waitedNs @6 :Int64; constraints @7 :List(V.Constraint); }
struct TaskUpdated { status @0 :V.TaskStatus; isFromAgent @1 :Bool; }
struct UpdateAcknowledged { frameworkId @0 :Text; taskId @1 :Text; launch @2 :UInt64; sequence @3 :UInt64; }
struct KillRequested { frameworkId @0 :Text; taskId @1 :Text; graceNs @2 :Int64; reason @3 :V.TaskReason; }
struct WeightSet { role @0 :Text; weightMilli @1 :Int64; }
# An empty guarantee and an empty limit remove the quota.
struct QuotaSet { role @0 :Text; guarantee @1 :List(V.Quantity); limit @2 :List(V.Quantity); }
# `reservation.resources` is the amount added to the reservation.
struct ResourcesReserved { agentId @0 :Text; reservation @1 :V.Reservation; source @2 :Text; }
# The resources return to the parent reservation, or become unreserved.
struct ResourcesUnreserved { agentId @0 :Text; reservation @1 :Text; resources @2 :V.Resources; }
# Resources of the reservation that are in use are unreserved as they become free.
struct ReservationEnding { agentId @0 :Text; reservation @1 :Text; }
# Default values remove the policy.
struct PolicySet { role @0 :Text; least @1 :List(V.Quantity); sharers @2 :UInt32; isOpen @3 :Bool; reclaims @4 :Bool; }
struct VolumeCreated { agentId @0 :Text; volume @1 :V.Volume; operationId @2 :Text; }
struct VolumeResizing { agentId @0 :Text; volume @1 :Text; sizeBytes @2 :UInt64; operationId @3 :Text; }
struct VolumeDoomed { agentId @0 :Text; volume @1 :Text; operationId @2 :Text; }
# The agent completed a volume change. If `fault` is set, the change failed and the volume is
# unchanged.
struct VolumeSettled { agentId @0 :Text; volume @1 :Text; sizeBytes @2 :UInt64; fault @3 :Text; }
# The volume no longer exists on the agent.
struct VolumeGone { agentId @0 :Text; volume @1 :Text; }
struct OperationUpdated { status @0 :V.OperationStatus; }
struct OperationAcknowledged { frameworkId @0 :Text; operationId @1 :Text; }
# Creates or updates a booking, or advances it to its next window.
struct BookingSet { booking @0 :V.Booking; }
struct BookingRemoved { bookingId @0 :Text; }
# The agent is deleted from the state. Its tasks have been reported GONE.
struct AgentRemoved { agentId @0 :Text; }
# The agent is no longer offered, but its tasks keep running. In this and the following events,
# `isForced` means that the operator overrode a safety check.
struct AgentDeactivated { agentId @0 :Text; by @1 :Text; isForced @2 :Bool; }
# Ends a deactivation or a drain.
struct AgentActivated { agentId @0 :Text; by @1 :Text; }
# `killNs` is the time at which the agent's tasks are killed.
struct DrainBegun { agentId @0 :Text; by @1 :Text; killNs @2 :Int64; graceNs @3 :Int64; marksGone @4 :Bool; isForced @5 :Bool; }
# The agent's tasks count as dead, and the agent cannot register again.
struct AgentDeclaredGone { agentId @0 :Text; by @1 :Text; }
# Suspends the mass-failure guard until `untilNs`.
struct GuardLifted { by @0 :Text; untilNs @1 :Int64; }
# If `endNs` is 0, the window lasts until an operator ends it.
struct WindowScheduled { name @0 :Text; agents @1 :List(Text); startNs @2 :Int64; endNs @3 :Int64; graceNs @4 :Int64; by @5 :Text; isForced @6 :Bool; isAdvisory @7 :Bool; opaque @8 :Data; }
# The window's agents start to drain.
struct WindowBegun { name @0 :Text; }
# The agents that were drained for the window become active. `by` is set if an operator ended it
# early.
struct WindowEnded { name @0 :Text; by @1 :Text; }
# `resources` is the task's total after the resize.
struct ResizeOrdered { frameworkId @0 :Text; taskId @1 :Text; number @2 :UInt64; resources @3 :V.Resources; }
# The agent completed or refused the resize.
struct ResizeSettled { frameworkId @0 :Text; taskId @1 :Text; number @2 :UInt64; isDone @3 :Bool; }
# The log was restored and may have lost entries. The counters skip ahead
# (rlog/kv/restore_floor.py).
struct LogRestored { launchesSkipped @0 :UInt64; frameworksSkipped @1 :UInt64; logId @2 :Text; floor @3 :UInt64; }
# Records the operator and the response for the change that precedes this event.
struct ChangeAnswered { token @0 :Text; text @1 :Text; by @2 :Text; }
# `origin` distinguishes this cluster from others of the same name. It survives recoveries.
struct ClusterFounded { origin @0 :Text; }

# The events below need log version 2.
# The log has this version from now on, and older releases cannot read it.
struct LogUpgraded { version @0 :UInt16; }
struct UserAdded { name @0 :Text; verifier @1 :V.SecretVerifier; groups @2 :List(Text); }
# The previous verifier is accepted until the wall-clock time `overlapUntilNs`.
struct UserRotated { name @0 :Text; verifier @1 :V.SecretVerifier; overlapUntilNs @2 :Int64; }
# Removes a user with its rules, or an agent's principal.
struct UserRemoved { name @0 :Text; }
struct GroupsSet { name @0 :Text; groups @1 :List(Text); }
# Replaces the rule of a subject in a role. A rule without actions is removed.
struct RuleSet { rule @0 :V.AccessRule; }
struct RulesEnforced { isEnforced @0 :Bool; }
struct JoinTokenCreated { tokenId @0 :Text; verifier @1 :V.SecretVerifier; by @2 :Text; expiresNs @3 :Int64; usesMax @4 :UInt32; }
struct JoinTokenRemoved { tokenId @0 :Text; }
# An agent used a join token to create its own principal.
struct AgentJoined { agentId @0 :Text; tokenId @1 :Text; verifier @2 :V.SecretVerifier; }
struct AuditRecorded { principal @0 :Text; action @1 :Text; role @2 :Text; text @3 :Text; }

# The events below need log version 3.
# A task's secret as a ciphertext. An empty `role` stands for all roles.
struct EncryptedSecret { role @0 :Text; name @1 :Text; version @2 :UInt64; ciphertext @3 :Data; }
struct SecretSet { secret @0 :EncryptedSecret; keyId @1 :Text; by @2 :Text; }
struct SecretRemoved { role @0 :Text; name @1 :Text; }
# The key encrypts these secrets, whose values are unchanged, and all that are set later.
struct SecretsReencrypted { keyId @0 :Text; secrets @1 :List(EncryptedSecret); }
# A chunk of uploaded content. Offset 0 creates the content, or replaces an unfinished upload.
struct ContentStored { role @0 :Text; digest @1 :Text; sizeBytes @2 :UInt64; offset @3 :UInt64; data @4 :Data; }
# The content was uploaded again, or it has gained its first or lost its last task or hold.
struct ContentUsed { role @0 :Text; digest @1 :Text; isInUse @2 :Bool; }
struct ContentRemoved { role @0 :Text; digest @1 :Text; }

struct Event { union {
  unset @0 :Void;
  leadershipTaken @1 :LeadershipTaken;
  frameworkSubscribed @2 :FrameworkSubscribed; frameworkDisconnected @3 :FrameworkDisconnected; frameworkRemoved @4 :FrameworkRemoved;
  rolesSuppressed @5 :RolesSuppressed; rolesRevived @6 :RolesRevived;
  agentAdmitted @7 :AgentAdmitted; agentUnreachable @8 :AgentUnreachable;
  taskLaunched @9 :TaskLaunched; taskUpdated @10 :TaskUpdated; updateAcknowledged @11 :UpdateAcknowledged;
  killRequested @12 :KillRequested; weightSet @13 :WeightSet;
  agentRemoved @14 :AgentRemoved; logRestored @15 :LogRestored;
  spaceOpened @16 :S.SpaceOpened; spaceChanged @17 :S.SpaceChanged; spaceRemoved @18 :S.SpaceRemoved;
  leaseAcquired @19 :S.LeaseAcquired; leaseEnded @20 :S.LeaseEnded;
  clusterFounded @21 :ClusterFounded;
  journalClaimed @22 :S.JournalClaimed; recordsAppended @23 :S.RecordsAppended; journalTruncated @24 :S.JournalTruncated;
  frameworkLeft @25 :FrameworkLeft; quotaSet @26 :QuotaSet;
  agentDeactivated @27 :AgentDeactivated; agentActivated @28 :AgentActivated; drainBegun @29 :DrainBegun; agentDeclaredGone @30 :AgentDeclaredGone;
  resourcesReserved @31 :ResourcesReserved; resourcesUnreserved @32 :ResourcesUnreserved; reservationEnding @33 :ReservationEnding;
  policySet @34 :PolicySet;
  guardLifted @35 :GuardLifted;
  volumeCreated @36 :VolumeCreated; volumeResizing @37 :VolumeResizing; volumeDoomed @38 :VolumeDoomed;
  volumeSettled @39 :VolumeSettled; volumeGone @40 :VolumeGone;
  operationUpdated @41 :OperationUpdated; operationAcknowledged @42 :OperationAcknowledged;
  windowScheduled @43 :WindowScheduled; windowBegun @44 :WindowBegun; windowEnded @45 :WindowEnded;
  resizeOrdered @46 :ResizeOrdered; resizeSettled @47 :ResizeSettled;
  bookingSet @48 :BookingSet; bookingRemoved @49 :BookingRemoved;
  keysStored @50 :S.KeysStored;
  changeAnswered @51 :ChangeAnswered; rolesSet @52 :RolesSet;
  logUpgraded @53 :LogUpgraded; userAdded @54 :UserAdded; userRotated @55 :UserRotated; userRemoved @56 :UserRemoved;
  groupsSet @57 :GroupsSet; ruleSet @58 :RuleSet; rulesEnforced @59 :RulesEnforced;
  joinTokenCreated @60 :JoinTokenCreated; joinTokenRemoved @61 :JoinTokenRemoved; agentJoined @62 :AgentJoined;
  auditRecorded @63 :AuditRecorded;
  secretSet @64 :SecretSet; secretRemoved @65 :SecretRemoved; secretsReencrypted @66 :SecretsReencrypted;
  contentStored @67 :ContentStored; contentUsed @68 :ContentUsed; contentRemoved @69 :ContentRemoved;
} }
struct Batch { stampNs @0 :Int64; events @1 :List(Event); }
