@0xf3b9815e6a2c4d55;
using V = import "/protocol/values.capnp";
# The operator API of masters and agents. Each request gets one response with the same `call`
# number, except for streaming requests.

struct ListMasters { call @0 :UInt64; }
# Lists are paginated. If a response has `isMore`, repeat the request with `after` set to the last
# item's id (for tasks, its launch number).
struct ListAgents { call @0 :UInt64; after @1 :Text; }
struct ListFrameworks { call @0 :UInt64; all @1 :Bool; after @2 :Text; withWants @3 :Bool; }
# List tasks. `task` is a task id or framework/id. `all` includes terminal tasks.
struct ListTasks { call @0 :UInt64; all @1 :Bool; frameworkId @2 :Text; task @3 :Text; after @4 :Text; agentId @5 :Text; }
struct ListOffers { call @0 :UInt64; after @1 :Text; }
struct ListRoles { call @0 :UInt64; after @1 :Text; }
struct ListQuotas { call @0 :UInt64; after @1 :Text; }
struct ListReservations { call @0 :UInt64; after @1 :Text; }
struct ReserveByOperator {
  call @0 :UInt64; agentId @1 :Text; reservation @2 :Text; role @3 :Text; resources @4 :V.Resources;
  # `plan`, here and in other requests, reports the effect without applying it (a dry run).
  source @5 :Text; labels @6 :List(V.Label); ttlNs @7 :Int64; plan @8 :Bool;
  force @9 :Bool;   # Also reserve resources that are held back for other roles' guarantees.
}
struct UnreserveByOperator {
  # Empty `resources` releases the whole reservation.
  call @0 :UInt64; agentId @1 :Text; reservation @2 :Text; resources @3 :V.Resources; whenFree @4 :Bool; plan @5 :Bool;
}
struct ListVolumes { call @0 :UInt64; after @1 :Text; }
struct ChangeVolume {
  # `verb` is create, resize or destroy.
  call @0 :UInt64; agentId @1 :Text; volume @2 :Text; verb @3 :Text; reservation @4 :Text; sizeBytes @5 :UInt64;
  isShared @6 :Bool; plan @7 :Bool; disk @8 :Text;
}
# List the operations that wait for their agent or for the framework's acknowledgement.
struct ListOperations { call @0 :UInt64; after @1 :Text; }
struct ListBookings { call @0 :UInt64; after @1 :Text; }
struct SetBooking { call @0 :UInt64; booking @1 :V.Booking; plan @2 :Bool; }
struct RemoveBooking { call @0 :UInt64; bookingId @1 :Text; plan @2 :Bool; }
struct KillTaskByOperator { call @0 :UInt64; frameworkId @1 :Text; taskId @2 :Text; graceNs @3 :Int64; }
struct ResizeTaskByOperator { call @0 :UInt64; frameworkId @1 :Text; taskId @2 :Text; resources @3 :V.Resources; plan @4 :Bool; }
struct RemoveFramework { call @0 :UInt64; frameworkId @1 :Text; }
# Set a role's quota; an empty guarantee and limit remove it. The quotas in `others` are set
# atomically with it.
struct SetQuota { call @0 :UInt64; role @1 :Text; guarantee @2 :List(V.Quantity); limit @3 :List(V.Quantity); force @4 :Bool; plan @5 :Bool; others @6 :List(RoleQuota); }
struct RoleQuota { role @0 :Text; guarantee @1 :List(V.Quantity); limit @2 :List(V.Quantity); }
# Set the offer policy of a role and its descendants. An empty policy inherits the parent's.
struct SetPolicy { call @0 :UInt64; role @1 :Text; least @2 :List(V.Quantity); sharers @3 :UInt32; isOpen @4 :Bool; reclaims @5 :Bool; plan @6 :Bool; }
struct ListPolicies { call @0 :UInt64; after @1 :Text; }
struct SetWeight { call @0 :UInt64; role @1 :Text; weightMilli @2 :Int64; plan @3 :Bool; }
# Explain why a framework or role does or does not get offers, or why a task is waiting.
struct Explain { call @0 :UInt64; frameworkId @1 :Text; role @2 :Text; taskId @3 :Text; }
# Stop offering an agent's resources; its tasks keep running. Here and in drains and windows,
# `force` proceeds even if the cluster needs the agent's capacity.
struct DeactivateAgent { call @0 :UInt64; agentId @1 :Text; force @2 :Bool; }
# End a deactivation or a drain.
struct ActivateAgent { call @0 :UInt64; agentId @1 :Text; }
# Drain an agent. `deadlineNs` is the time from now until its tasks are killed. With `servicesOnly`,
# only service instances that can move get that time, and the other tasks are killed at once.
struct DrainAgent { call @0 :UInt64; agentId @1 :Text; graceNs @2 :Int64; deadlineNs @3 :Int64; marksGone @4 :Bool; force @5 :Bool; servicesOnly @6 :Bool; }
# Declare that an absent agent will never return and that its tasks have ended. `force` is required
# if it has volumes.
struct DeclareGone { call @0 :UInt64; agentId @1 :Text; force @2 :Bool; }
# Schedule a maintenance window. If `endNs` is 0, it lasts until `EndWindow`. An advisory window is
# only announced: it drains no agent and always lasts until `EndWindow`. It can carry `opaque` bytes.
struct ScheduleWindow { call @0 :UInt64; name @1 :Text; agents @2 :List(Text); startNs @3 :Int64; endNs @4 :Int64; graceNs @5 :Int64; force @6 :Bool; isAdvisory @7 :Bool; opaque @8 :Data; }
struct EndWindow { call @0 :UInt64; name @1 :Text; }
struct ListWindows { call @0 :UInt64; after @1 :Text; }
struct ShowGuard { call @0 :UInt64; }
# Report the capacity that the cluster would lack without `agents` during the interval (0 and 0:
# now). The response is `Done`, with empty text if nothing is lacking.
struct ShowNeed { call @0 :UInt64; agents @1 :List(Text); startNs @2 :Int64; endNs @3 :Int64; }
# Suspend the mass-failure guard for `forNs`, so that any number of unresponsive agents can be
# marked unreachable. 0 restores the guard.
struct LiftGuard { call @0 :UInt64; forNs @1 :Int64; }
# An encoded `OperatorMessage` with an idempotency token. A retry with the same token gets the first
# response and is not applied again. Up to 10,000 tokens are remembered for an hour.
struct ChangeOnce { call @0 :UInt64; token @1 :Text; change @2 :Data; }
# Membership changes and leadership transfers are answered when they are committed.
# The new master is added as a learner.
struct AddMaster { call @0 :UInt64; address @1 :Text; }
# Make a learner that has caught up a voter.
struct PromoteMaster { call @0 :UInt64; address @1 :Text; }
# Remove a master. With `plan`, only check whether the removal would be refused.
struct RemoveMaster { call @0 :UInt64; address @1 :Text; plan @2 :Bool; }
struct TransferLeadership { call @0 :UInt64; address @1 :Text; }
# List a sandbox directory. An empty `path` is the sandbox's root.
struct ListFiles { call @0 :UInt64; frameworkId @1 :Text; taskId @2 :Text; path @3 :Text; after @4 :Text; }
struct ReadFile { call @0 :UInt64; frameworkId @1 :Text; taskId @2 :Text; file @3 :Text; offset @4 :UInt64; length @5 :UInt32; }

# Run a command in a task's container. The agent responds with `StreamOutput` messages and one final
# `StreamEnded`. The first output is empty and signals that input is accepted. For flow control,
# each side reports in `taken` the content bytes that it has consumed, and sends at most 256 KiB
# beyond the other side's count.
struct ExecInTask {
  call @0 :UInt64; frameworkId @1 :Text; taskId @2 :Text; command @3 :List(Text);
  # `terminal` is the terminal type, as in $TERM.
  hasTerminal @4 :Bool; terminal @5 :Text; rows @6 :UInt16; columns @7 :UInt16;
  environment @8 :List(V.Variable);  # Variables in addition to those of the task.
}
# Attach to a task's own terminal or streams. The responses are those of `ExecInTask`.
struct AttachToTask { call @0 :UInt64; frameworkId @1 :Text; taskId @2 :Text; }
# `signal`, if not 0, is sent to the process group of an exec command.
struct StreamInput { call @0 :UInt64; content @1 :Data; isEnd @2 :Bool; taken @3 :UInt64; rows @4 :UInt16; columns @5 :UInt16; signal @6 :UInt8; }

# To copy a master's log, read its snapshot in chunks and then the committed entries after it.
# Index 0 starts reading the newest snapshot.
struct ReadSnapshot { call @0 :UInt64; index @1 :UInt64; offset @2 :UInt64; }
# Read committed entries. If `first` is 0, only the log's bounds are returned. `waitNs` is how long
# to wait if no requested entry is committed yet. With `hidesValues`, the values and records in other
# principals' spaces are replaced by `[hidden]`.
struct ReadEntries { call @0 :UInt64; first @1 :UInt64; last @2 :UInt64; waitNs @3 :Int64; hidesValues @4 :Bool; }
# Make the receiving master take a snapshot and delete the entries that it covers. The response is
# sent when both are on disk.
struct CompactLog { call @0 :UInt64; }

# Request the resource usage of an agent's tasks from the agent. `after` is a launch number.
# `frameworkId` and `taskId` select one task and include its recent samples.
struct ListUsage { call @0 :UInt64; after @1 :UInt64; frameworkId @2 :Text; taskId @3 :Text; }
struct TaskUsage {
  frameworkId @0 :Text; taskId @1 :Text; launch @2 :UInt64; usage @3 :V.ContainerUsage;
  # The rates cover the last sampling interval. `throttledMillionths` is the share of CPU periods
  # that were throttled.
  cpusMilli @4 :UInt64; readBytesPerS @5 :UInt64; writtenBytesPerS @6 :UInt64; throttledMillionths @7 :UInt64;
  samples @8 :List(V.ContainerUsage);                           # Oldest first.
  receivedBytesPerS @9 :UInt64; sentBytesPerS @10 :UInt64;
}
struct Usages { call @0 :UInt64; usages @1 :List(TaskUsage); isMore @2 :Bool; }

struct MasterView {
  address @0 :Text; role @1 :Text; term @2 :UInt64; committed @3 :UInt64; applied @4 :UInt64; isReachable @5 :Bool; version @6 :Text;
  last @7 :UInt64; snapshotIndex @8 :UInt64; snapshotBytes @9 :UInt64; fsyncNs @10 :UInt64; usedBytes @11 :UInt64; freeBytes @12 :UInt64;
  # `member` is voter, learner, removed or empty. `lag` is the number of entries that this master
  # lacks, according to the leader.
  member @13 :Text; lag @14 :UInt64; clusterId @15 :Text;
  # Why the responding master has no connection to this one.
  trouble @16 :Text;
}
struct AgentView {
  # `state` is connected, disconnected or unreachable.
  agentId @0 :Text; hostname @1 :Text; address @2 :Text; state @3 :Text;
  total @4 :V.Resources; allocated @5 :V.Resources; offered @6 :V.Resources;
  attributes @7 :List(V.Attribute); tasks @8 :UInt32; registeredNs @9 :Int64; version @10 :Text; isolation @11 :List(Text);
  duty @12 :Text;                 # The drain state: active, deactivated, draining, drained or gone.
  # `by` is the principal that started the drain, `drainNs` its start, and `killNs` the time at
  # which tasks are killed.
  by @13 :Text; drainNs @14 :Int64; killNs @15 :Int64; marksGone @16 :Bool;
  # `asked` counts the frameworks that got an inverse offer; `accepted` and `declined` count their
  # replies.
  asked @17 :UInt32; accepted @18 :UInt32; declined @19 :UInt32;
  borrowed @20 :V.Resources;      # Resources used by revocable tasks; not included in `allocated`.
  # The agent's estimate of allocated but unused resources, which are offered as revocable.
  slack @21 :V.Resources;
  # The CPUs and working-set memory that the agent last reported as used. Empty: none or unknown.
  used @22 :V.Resources;
}
struct WindowView {
  name @0 :Text; startNs @1 :Int64; endNs @2 :Int64; isBegun @3 :Bool; by @4 :Text; graceNs @5 :Int64;
  agents @6 :UInt32; drained @7 :UInt32; tasks @8 :UInt32; asked @9 :UInt32; accepted @10 :UInt32; declined @11 :UInt32; members @12 :List(Text);
}
# A framework's request for `count` more tasks of the size `amounts`.
struct WantView { role @0 :Text; amounts @1 :List(V.Quantity); count @2 :UInt32; constraints @3 :List(V.Constraint); }
struct FrameworkView {
  frameworkId @0 :Text; name @1 :Text; principal @2 :Text; user @3 :Text; roles @4 :List(Text); state @5 :Text;
  # `borrowed` is the resources used by revocable tasks.
  tasks @6 :UInt32; offers @7 :UInt32; allocated @8 :V.Resources; subscribedNs @9 :Int64; failoverTimeoutNs @10 :Int64; hostname @11 :Text; borrowed @12 :V.Resources;
  labels @13 :List(V.Label);
  capabilities @14 :List(Text); webUrl @15 :Text; opaque @16 :Data;
  wants @17 :List(WantView);   # The requested tasks that are not launched. Only with `withWants`.
}
struct TaskView {
  status @0 :V.TaskStatus; description @1 :V.TaskDescription; role @2 :Text;
  agentAddress @3 :Text; agentHostname @4 :Text; launchedNs @5 :Int64; frameworkName @6 :Text;
  wanted @7 :V.Resources;         # The target of a resize in progress. Empty: no resize.
  waitedNs @8 :Int64;             # The time from the resource request to the launch, or 0.
}
# An outstanding offer. `rivalOf` is the shared offer of the same resources to another framework.
struct OfferView { offerId @0 :Text; frameworkId @1 :Text; agentId @2 :Text; role @3 :Text; resources @4 :V.Resources; madeNs @5 :Int64; hostname @6 :Text; rivalOf @7 :Text; isRevocable @8 :Bool; }
struct QuotaView { role @0 :Text; guarantee @1 :List(V.Quantity); limit @2 :List(V.Quantity); used @3 :List(V.Quantity); offered @4 :List(V.Quantity); }
# A role's offer policy. `least` is the minimum offer size and `sharers` the number of frameworks
# per shared offer. `isOpen` replaces offers with transactions. `reclaims` lets the role preempt
# preemptible tasks.
struct PolicyView { role @0 :Text; least @1 :List(V.Quantity); sharers @2 :UInt32; isOpen @3 :Bool; reclaims @4 :Bool; }
struct RoleView { role @0 :Text; weightMilli @1 :Int64; frameworks @2 :UInt32; allocated @3 :V.Resources; dominantShareMillionths @4 :Int64; dominantResource @5 :Text;
  # `wanted` is the demand of the role and its descendants that has not been offered yet.
  wanted @6 :List(V.Quantity); wantedTasks @7 :UInt64; }
# A booking, whose `state` is waiting, announced or open.
struct BookingView { booking @0 :V.Booking; state @1 :Text; agents @2 :UInt32; wanted @3 :V.Resources; reserved @4 :V.Resources; }
struct ReservationView {
  agentId @0 :Text; hostname @1 :Text; reservation @2 :V.Reservation; allocated @3 :V.Resources; offered @4 :V.Resources;
  # `state` is static, dynamic or ending.
  state @5 :Text; madeNs @6 :Int64;
}
# A volume. `fault` is the error of its last change, if that failed.
struct VolumeView { agentId @0 :Text; hostname @1 :Text; volume @2 :V.Volume; tasks @3 :List(Text); madeNs @4 :Int64; fault @5 :Text; }
# An operation. `volume` is the volume change that the agent has yet to complete.
struct OperationView { status @0 :V.OperationStatus; hostname @1 :Text; volume @2 :Text; }

# `hasAccessControl` is false in a release that would not answer `CheckAccess`.
struct Masters { call @0 :UInt64; masters @1 :List(MasterView); hasAccessControl @2 :Bool; }
struct Agents { call @0 :UInt64; agents @1 :List(AgentView); isMore @2 :Bool; }
struct Frameworks { call @0 :UInt64; frameworks @1 :List(FrameworkView); isMore @2 :Bool; }
struct Tasks { call @0 :UInt64; tasks @1 :List(TaskView); isMore @2 :Bool; }
struct OfferList { call @0 :UInt64; offers @1 :List(OfferView); isMore @2 :Bool; }
struct Roles { call @0 :UInt64; roles @1 :List(RoleView); isMore @2 :Bool; }
struct Quotas { call @0 :UInt64; quotas @1 :List(QuotaView); isMore @2 :Bool; }
struct Reservations { call @0 :UInt64; reservations @1 :List(ReservationView); isMore @2 :Bool; }
struct Policies { call @0 :UInt64; policies @1 :List(PolicyView); isMore @2 :Bool; }
# A zone as seen by the mass-failure guard. `zone` is empty for agents without one. `isAll` marks
# the totals of the whole cluster.
struct ZoneView { zone @0 :Text; agents @1 :UInt32; absent @2 :UInt32; isHeld @3 :Bool; isAll @4 :Bool; }
# The state of the mass-failure guard. `waiting` counts the agents that have been unresponsive for
# longer than the timeout.
struct GuardView { call @0 :UInt64; zones @1 :List(ZoneView); waiting @2 :UInt32; liftedUntilNs @3 :Int64; }
struct Volumes { call @0 :UInt64; volumes @1 :List(VolumeView); isMore @2 :Bool; }
struct Windows { call @0 :UInt64; windows @1 :List(WindowView); isMore @2 :Bool; }
struct Bookings { call @0 :UInt64; bookings @1 :List(BookingView); isMore @2 :Bool; }
struct Operations { call @0 :UInt64; operations @1 :List(OperationView); isMore @2 :Bool; }
# One finding of an explanation. `count` and `examples` refer to the agents concerned, or to the
# competitors that are ahead in the allocation order.
struct Finding { about @0 :Text; reason @1 :Text; text @2 :Text; count @3 :UInt32; examples @4 :List(Text); }
struct Explanation { call @0 :UInt64; findings @1 :List(Finding); }
struct Done { call @0 :UInt64; text @1 :Text; }
# A chunk of a sandbox file. `isFinal` means that the task has ended. `next` is the offset to read
# next, past the content and any discarded output; 0 means directly after the content.
struct FileChunk { call @0 :UInt64; content @1 :Data; sizeBytes @2 :UInt64; isFinal @3 :Bool; next @4 :UInt64; }
# A directory entry, whose `kind` is file, directory, link or other.
struct FileView { name @0 :Text; kind @1 :Text; sizeBytes @2 :UInt64; modifiedNs @3 :Int64; mode @4 :UInt32; uid @5 :UInt32; gid @6 :UInt32; links @7 :UInt32; }
struct FileList { call @0 :UInt64; files @1 :List(FileView); isMore @2 :Bool; }
# Output of an exec or attach session. `stream` is 1 for stdout or the terminal, and 2 for stderr.
struct StreamOutput { call @0 :UInt64; stream @1 :UInt8; content @2 :Data; taken @3 :UInt64; }
# The end of an exec or attach session. `text` explains why the command did not run or why output is
# missing.
struct StreamEnded { call @0 :UInt64; exitCode @1 :UInt32; signal @2 :UInt32; text @3 :Text; }
struct SnapshotPart {
  # `index` is 0 if there is no snapshot.
  call @0 :UInt64; index @1 :UInt64; term @2 :UInt64; configurationIndex @3 :UInt64; voters @4 :List(Text);
  sizeBytes @5 :UInt64; crc @6 :UInt32; content @7 :Data;
  # These describe the current log, not the snapshot.
  logTerm @8 :UInt64; committed @9 :UInt64; cluster @10 :Text; stampNs @11 :Int64;
}
struct LogEntry { index @0 :UInt64; term @1 :UInt64; command @2 :Data; }
# Log entries. `entries` is not empty if a requested entry is committed. `first` is the index of the
# oldest retained entry.
struct EntriesPart { call @0 :UInt64; entries @1 :List(LogEntry); first @2 :UInt64; committed @3 :UInt64; }
# The result of `CompactLog`. `sizeBytes` is the snapshot's size, `dropped` and `kept` count
# entries, and `usedBytes` is the space used in the data file.
struct LogCompacted { call @0 :UInt64; index @1 :UInt64; sizeBytes @2 :UInt64; dropped @3 :UInt64; kept @4 :UInt64; usedBytes @5 :UInt64; }
# A stale read: an encoded query that the receiving master answers even if there is no leader.
struct AskMember { call @0 :UInt64; question @1 :Data; }
# The response to `AskMember`, which reflects the cluster's state at log entry `index`.
struct ToldByMember { call @0 :UInt64; answer @1 :Data; master @2 :Text; index @3 :UInt64; stampNs @4 :Int64; }
struct Failed { call @0 :UInt64; reason @1 :Text; text @2 :Text; leader @3 :Text; }

# Add a principal. The client derives the verifier, so the secret never reaches a master. A principal
# with an empty verifier can authenticate only with Kerberos.
struct AddUser { call @0 :UInt64; name @1 :Text; verifier @2 :V.SecretVerifier; groups @3 :List(Text); }
# Replace a principal's verifier. The previous secret stays valid for `overlapNs`, which requires
# that the new verifier has the same salt and iterations.
struct RotateUser { call @0 :UInt64; name @1 :Text; verifier @2 :V.SecretVerifier; overlapNs @3 :Int64; }
# Remove a principal with its rules, and close its connections.
struct RemoveUser { call @0 :UInt64; name @1 :Text; }
# Replace the groups of a principal.
struct SetGroups { call @0 :UInt64; name @1 :Text; groups @2 :List(Text); }
# List principals. `name` selects one.
struct ListUsers { call @0 :UInt64; after @1 :Text; name @2 :Text; }
# A principal, whose `kind` is user, agent or file (an entry of the master's credentials file).
struct UserView {
  name @0 :Text; kind @1 :Text; groups @2 :List(Text); createdNs @3 :Int64; rotatedNs @4 :Int64;
  overlapUntilNs @5 :Int64; salt @6 :Data; iterations @7 :UInt32;
}
struct Users { call @0 :UInt64; users @1 :List(UserView); isMore @2 :Bool; }
# Add the rule's actions and operating-system users to those that its subject has in its role.
struct GrantAccess { call @0 :UInt64; rule @1 :V.AccessRule; }
# Remove the rule's actions and operating-system users. If it names neither, remove the whole rule.
struct RevokeAccess { call @0 :UInt64; rule @1 :V.AccessRule; }
# Choose whether the rules also apply to the principals of the masters' credentials files.
struct EnforceRules { call @0 :UInt64; isEnforced @1 :Bool; }
# List access rules. `after` is the subject and the role of the last rule, separated by a space.
struct ListRules { call @0 :UInt64; after @1 :Text; }
struct Rules { call @0 :UInt64; rules @1 :List(V.AccessRule); isMore @2 :Bool; isEnforced @3 :Bool; }
# One permission. An empty `role` is the whole cluster. `osUser` accompanies the action `run`.
struct Permission { action @0 :Text; role @1 :Text; osUser @2 :Text; }
# Check permissions of `principal`, of the user of a `SchedulerToken`, or else of the caller.
struct CheckAccess { call @0 :UInt64; principal @1 :Text; permissions @2 :List(Permission); token @3 :Text; }
# `text` names the rule that allows the action, or the missing permission.
struct Verdict { isAllowed @0 :Bool; text @1 :Text; }
# The response to `CheckAccess`, with one verdict per permission.
struct Verdicts { call @0 :UInt64; principal @1 :Text; groups @2 :List(Text); verdicts @3 :List(Verdict); }
# Create a token with which up to `usesMax` agents (0: any number) can join during `ttlNs`.
struct CreateJoinToken { call @0 :UInt64; tokenId @1 :Text; verifier @2 :V.SecretVerifier; ttlNs @3 :Int64; usesMax @4 :UInt32; }
struct RemoveJoinToken { call @0 :UInt64; tokenId @1 :Text; }
struct ListJoinTokens { call @0 :UInt64; after @1 :Text; }
struct JoinTokenView { tokenId @0 :Text; by @1 :Text; expiresNs @2 :Int64; uses @3 :UInt32; usesMax @4 :UInt32; }
struct JoinTokens { call @0 :UInt64; tokens @1 :List(JoinTokenView); isMore @2 :Bool; }
# Create an agent's own principal. It is the only request that a join token may send.
struct JoinAgent { call @0 :UInt64; agentId @1 :Text; verifier @2 :V.SecretVerifier; }
# Request a grant for `action` (logs, exec or view) on one task. For view, `agentId` instead of a
# task requests the usage of that agent's tasks that the caller may see. `detail` is recorded in
# the audit trail.
struct IssueGrant { call @0 :UInt64; action @1 :Text; frameworkId @2 :Text; taskId @3 :Text; agentId @4 :Text; detail @5 :Text; }
# A grant. The client presents `ticket` to the agent and proves that it knows `secret`. Both are
# empty if the agent does not support grants. A client that is already connected with a grant sends
# this message to the agent to add another, after the refusal GRANT_NEEDED; the response is `Done`.
struct TaskGrant { call @0 :UInt64; ticket @1 :Data; secret @2 :Text; agentAddress @3 :Text; ttlNs @4 :Int64; }
# List audit records, oldest first. `after` is a record's number.
struct ListAudit { call @0 :UInt64; after @1 :Text; principal @2 :Text; sinceNs @3 :Int64; }
struct AuditView { number @0 :UInt64; stampNs @1 :Int64; principal @2 :Text; action @3 :Text; role @4 :Text; text @5 :Text; }
struct AuditRecords { call @0 :UInt64; records @1 :List(AuditView); isMore @2 :Bool; }
# Record in the audit trail a change that a scheduler made for `principal`.
struct RecordAudit { call @0 :UInt64; principal @1 :Text; action @2 :Text; role @3 :Text; text @4 :Text; token @5 :Text; }
# Request a token with which the caller authenticates to the HTTP API of a framework's scheduler.
struct IssueSchedulerToken { call @0 :UInt64; frameworkId @1 :Text; }
# `isRequired`: the access rules apply to the caller, which must then not send its secret instead.
struct SchedulerToken { call @0 :UInt64; token @1 :Text; isRequired @2 :Bool; }
# Raise the log to the newest version that all masters support. Older releases cannot read it then.
struct UpgradeLog { call @0 :UInt64; }

# Make the receiving master, agent or member of a standalone log check itself, for `quorate doctor`.
struct Diagnose { call @0 :UInt64; }
# The result of one check, whose `status` is ok, warning or error.
struct DiagnosticCheck { name @0 :Text; status @1 :Text; text @2 :Text; remedy @3 :Text; }
# The response to `Diagnose`. `clockNs` is the daemon's wall-clock time.
struct Diagnosis { call @0 :UInt64; clockNs @1 :Int64; version @2 :Text; checks @3 :List(DiagnosticCheck); }

# Read the receiving master's task history: the records that were in force between `sinceNs` and
# `untilNs`. If `untilNs` is 0, only the periods that the history covers are returned.
struct ReadHistory { call @0 :UInt64; sinceNs @1 :Int64; untilNs @2 :Int64; after @3 :Text; }
# Read the current agents with their tasks, and the roles, in the form of the history's records.
struct ReadPlacement { call @0 :UInt64; after @1 :Text; }
# The response to `ReadHistory` and `ReadPlacement`. `content` is a page in JSON (see
# master/history/records.py). If `next` is set, repeat the request with it as `after`.
struct RecordsPart { call @0 :UInt64; content @1 :Data; next @2 :Text; }

# Make the receiving master rebuild the state at entry `untilIndex` or time `untilNs` (0: the latest)
# and list what the caller may see. The response is a `RecordsPart` with the bytes from `offset` of
# the result (see master/rpc/replayed_views.py).
struct ReplayState { call @0 :UInt64; untilIndex @1 :UInt64; untilNs @2 :Int64; offset @3 :UInt64; }

# Ask an agent for its own totals.
struct SummarizeAgent { call @0 :UInt64; }
# The number of tasks in a state. A terminal state counts the tasks since the agent's start.
struct StateCount { state @0 :V.TaskState; count @1 :UInt64; }
struct AgentSummary {
  call @0 :UInt64; isRegistered @1 :Bool; allocated @2 :V.Resources; borrowed @3 :V.Resources;
  frameworks @4 :UInt32; containers @5 :UInt32; tasks @6 :List(StateCount);
}

# Set a secret for the tasks of a role and its descendants or, if `role` is empty, of all roles. It
# is sent only over TLS, and no operator request returns the value.
struct SetSecret { call @0 :UInt64; role @1 :Text; name @2 :Text; value @3 :Data; }
struct RemoveSecret { call @0 :UInt64; role @1 :Text; name @2 :Text; }
# List the secrets that the tasks of `role` get or, without a role, all that the caller may see.
# `after` is the role and the name of the last secret, separated by a space.
struct ListSecrets { call @0 :UInt64; after @1 :Text; role @2 :Text; }
struct SecretView { role @0 :Text; name @1 :Text; version @2 :UInt64; changedNs @3 :Int64; by @4 :Text; keyId @5 :Text; }
struct Secrets { call @0 :UInt64; secrets @1 :List(SecretView); isMore @2 :Bool; }
# Encrypt new secrets and one batch of the stored ones with this key. Repeat it for the others.
struct RotateSecretsKey { call @0 :UInt64; keyId @1 :Text; }
# Make the receiving master read its key file again and describe it.
struct ShowSecretsKeys { call @0 :UInt64; }
# The number of secrets that a key encrypts.
struct KeyUse { keyId @0 :Text; secrets @1 :UInt32; }
# `keyIds` are the master's keys, oldest first. `problem` is set if it could not read its file.
struct SecretsKeys { call @0 :UInt64; keyIds @1 :List(Text); problem @2 :Text; uses @3 :List(KeyUse); }

# Store a chunk of a file or archive for the tasks of a role and its descendants. The chunk is ignored
# unless it continues the stored bytes, so a request can be repeated, and one without data asks for them.
struct UploadContent { call @0 :UInt64; role @1 :Text; digest @2 :Text; sizeBytes @3 :UInt64; offset @4 :UInt64; data @5 :Data; }
# The number of bytes that the masters have. The content is complete when it equals the size.
struct UploadProgress { call @0 :UInt64; storedBytes @1 :UInt64; }

struct OperatorMessage { union {
  unset @0 :Void;
  listMasters @1 :ListMasters; listAgents @2 :ListAgents; listFrameworks @3 :ListFrameworks; listTasks @4 :ListTasks;
  listOffers @5 :ListOffers; listRoles @6 :ListRoles; killTaskByOperator @7 :KillTaskByOperator;
  removeFramework @8 :RemoveFramework; setWeight @9 :SetWeight; readFile @10 :ReadFile;
  masters @11 :Masters; agents @12 :Agents; frameworks @13 :Frameworks; tasks @14 :Tasks; offerList @15 :OfferList;
  roles @16 :Roles; done @17 :Done; fileChunk @18 :FileChunk; failed @19 :Failed;
  readSnapshot @20 :ReadSnapshot; readEntries @21 :ReadEntries; snapshotPart @22 :SnapshotPart; entriesPart @23 :EntriesPart;
  addMaster @24 :AddMaster; promoteMaster @25 :PromoteMaster; removeMaster @26 :RemoveMaster; transferLeadership @27 :TransferLeadership;
  setQuota @28 :SetQuota; listQuotas @29 :ListQuotas; quotas @30 :Quotas;
  compactLog @31 :CompactLog; logCompacted @32 :LogCompacted;
  explain @33 :Explain; explanation @34 :Explanation;
  deactivateAgent @35 :DeactivateAgent; activateAgent @36 :ActivateAgent; drainAgent @37 :DrainAgent; declareGone @38 :DeclareGone;
  listReservations @39 :ListReservations; reservations @40 :Reservations;
  reserveByOperator @41 :ReserveByOperator; unreserveByOperator @42 :UnreserveByOperator;
  setPolicy @43 :SetPolicy; listPolicies @44 :ListPolicies; policies @45 :Policies;
  showGuard @46 :ShowGuard; liftGuard @47 :LiftGuard; guardView @48 :GuardView;
  listVolumes @49 :ListVolumes; volumes @50 :Volumes; changeVolume @51 :ChangeVolume;
  scheduleWindow @52 :ScheduleWindow; endWindow @53 :EndWindow; listWindows @54 :ListWindows; windows @55 :Windows;
  resizeTaskByOperator @56 :ResizeTaskByOperator;
  listBookings @57 :ListBookings; bookings @58 :Bookings; setBooking @59 :SetBooking; removeBooking @60 :RemoveBooking;
  execInTask @61 :ExecInTask; streamInput @62 :StreamInput; streamOutput @63 :StreamOutput; streamEnded @64 :StreamEnded;
  listFiles @65 :ListFiles; fileList @66 :FileList;
  listUsage @67 :ListUsage; usages @68 :Usages;
  askMember @69 :AskMember; toldByMember @70 :ToldByMember;
  attachToTask @71 :AttachToTask; showNeed @72 :ShowNeed; changeOnce @73 :ChangeOnce;
  listOperations @74 :ListOperations; operations @75 :Operations;
  addUser @76 :AddUser; rotateUser @77 :RotateUser; removeUser @78 :RemoveUser; setGroups @79 :SetGroups;
  listUsers @80 :ListUsers; users @81 :Users;
  grantAccess @82 :GrantAccess; revokeAccess @83 :RevokeAccess; enforceRules @84 :EnforceRules;
  listRules @85 :ListRules; rules @86 :Rules; checkAccess @87 :CheckAccess; verdicts @88 :Verdicts;
  createJoinToken @89 :CreateJoinToken; removeJoinToken @90 :RemoveJoinToken;
  listJoinTokens @91 :ListJoinTokens; joinTokens @92 :JoinTokens; joinAgent @93 :JoinAgent;
  issueGrant @94 :IssueGrant; taskGrant @95 :TaskGrant;
  listAudit @96 :ListAudit; auditRecords @97 :AuditRecords; recordAudit @98 :RecordAudit;
  upgradeLog @99 :UpgradeLog;
  readHistory @104 :ReadHistory; readPlacement @105 :ReadPlacement; recordsPart @106 :RecordsPart;
  issueSchedulerToken @100 :IssueSchedulerToken; schedulerToken @101 :SchedulerToken;
  summarizeAgent @108 :SummarizeAgent; agentSummary @109 :AgentSummary;
  diagnose @102 :Diagnose; diagnosis @103 :Diagnosis; replayState @107 :ReplayState;
  setSecret @110 :SetSecret; removeSecret @111 :RemoveSecret; listSecrets @112 :ListSecrets; secrets @113 :Secrets;
  rotateSecretsKey @114 :RotateSecretsKey; showSecretsKeys @115 :ShowSecretsKeys; secretsKeys @116 :SecretsKeys;
  uploadContent @117 :UploadContent; uploadProgress @118 :UploadProgress;
} }
