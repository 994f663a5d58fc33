@0xb1f2a6d07c8e3522;
using V = import "/protocol/values.capnp";
# Messages between an agent and the leading master. The agent resends a status until it is
# acknowledged; the master resends a launch or kill until a status answers it.

# Sent by the agent on first contact, and again whenever the leader or the connection changes.
struct RegisterAgent {
  agentId @0 :Text; hostname @1 :Text;
  address @2 :Text;               # The host:port of the agent's own server.
  resources @3 :V.Resources; attributes @4 :List(V.Attribute);
  bootId @5 :Text; version @6 :Text;
  tasks @7 :List(V.TaskStatus);   # The latest status of every task that the agent still tracks.
  # The isolation that the agent can enforce, such as "cgroups-v1" or "namespaces".
  isolation @8 :List(Text);
  reserved @9 :List(V.StaticReservation);   # The parts of `resources` that are statically reserved.
  volumes @10 :List(V.Volume);    # Every volume on the agent.
  canResize @11 :Bool;            # The agent supports `ResizeTasks`.
  # The agent can run revocable tasks at a lower priority than all others.
  canLend @12 :Bool;
  estimates @13 :Bool;            # The agent will report its slack in `AgentUsage`.
  keepsVolumes @14 :Bool;         # The agent supports `KeepVolumes` and `RemoveVolumes`.
  # The ports that programs outside the agent's tasks hold. The master does not offer them.
  busyPorts @15 :V.Resources;
  instance @16 :UInt64;           # A random number that identifies the agent's process, or 0.
  # The random key with which the leader signs grants for this agent. It is sent only over TLS.
  grantKey @17 :Data;
  clockNs @18 :Int64;             # The clock reading against which the agent checks grant expiry.
  # A digest that replaces `tasks`. It is sent only to a leader that announced `acceptsDigest`.
  tasksDigest @19 :Data;
}
# `servesSecrets`: the master answers `FetchSecret`.
struct AgentRegistered { agentId @0 :Text; servesSecrets @1 :Bool; }
struct AgentRefused { reason @0 :Text; text @1 :Text; }
struct StatusUpdates { statuses @0 :List(V.TaskStatus); }
struct StatusAcknowledgement { frameworkId @0 :Text; taskId @1 :Text; launch @2 :UInt64; sequence @3 :UInt64; }
struct AcknowledgeStatuses { acknowledgements @0 :List(StatusAcknowledgement); }
# A task to launch. `user` and `principal` are those of its framework.
struct Launch { launch @0 :UInt64; frameworkId @1 :Text; role @2 :Text; description @3 :V.TaskDescription; user @4 :Text; principal @5 :Text; }
struct LaunchTasks { launches @0 :List(Launch); }
struct Kill { frameworkId @0 :Text; taskId @1 :Text; launch @2 :UInt64; graceNs @3 :Int64; reason @4 :V.TaskReason; }
struct KillTasks { kills @0 :List(Kill); }
# The master resends volume requests until a `VolumeReport` confirms them.
# Create the volumes if they are missing, and set their sizes.
struct KeepVolumes { volumes @0 :List(V.Volume); }
# Delete the volumes and their contents.
struct RemoveVolumes { volumes @0 :List(V.Volume); }
# The volume's state is ready, gone or failed. After a failure, an existing volume is unchanged.
struct VolumeReport { volume @0 :V.Volume; message @1 :Text; }
struct VolumeReports { reports @0 :List(VolumeReport); }
# Resize a task. `resources` is the task's new total.
struct Resize { frameworkId @0 :Text; taskId @1 :Text; launch @2 :UInt64; number @3 :UInt64; resources @4 :V.Resources; }
struct ResizeTasks { resizes @0 :List(Resize); }
struct FrameworkUsage { frameworkId @0 :Text; role @1 :Text; usage @2 :V.ContainerUsage; containers @3 :UInt32; }
# The usage of the tasks of one framework and role that have the same name.
struct WorkloadUsage {
  frameworkId @0 :Text; role @1 :Text; name @2 :Text;
  # The increase of each counter that no earlier report has delivered.
  cpuNs @3 :UInt64; throttledNs @4 :UInt64; periods @5 :UInt64; throttledPeriods @6 :UInt64; oomKills @7 :UInt64;
  ioReadBytes @8 :UInt64; ioWriteBytes @9 :UInt64; receivedBytes @10 :UInt64; sentBytes @11 :UInt64;
  # Averages over the last sampling interval. `cpusMicro` is in millionths of a core.
  cpusMicro @12 :UInt64; workingSetBytes @13 :UInt64; memoryBytes @14 :UInt64; memoryRssBytes @15 :UInt64; diskBytes @16 :UInt64;
  # The highest usage of a single task in that interval.
  taskCpusMicroMax @17 :UInt64; taskWorkingSetBytesMax @18 :UInt64;
}
# The leader has counted the usage reports up to `number`. The agent resends any others.
struct UsageCounted { number @0 :UInt64; }
struct AgentUsage {
  frameworks @0 :List(FrameworkUsage);   # Totals over the running containers of each framework.
  # `slack` is the agent's estimate of the resources that its tasks hold and will not use.
  knowsSlack @1 :Bool; slack @2 :V.Resources;
  # Replaces `RegisterAgent.busyPorts`.
  busyPorts @3 :V.Resources;
  # A report with a `number` has `workloads`, which replace `frameworks`.
  number @5 :UInt64; workloads @6 :List(WorkloadUsage);
  isRepeat @7 :Bool;              # The report repeats the previous one with new ports or flags.
  isHostStopping @8 :Bool;        # The host is shutting down, so the agent drops new launches.
  clockNs @4 :Int64;              # Replaces `RegisterAgent.clockNs`.
}
# A framework message between a scheduler and its executor, in either direction.
struct PassedNote { frameworkId @0 :Text; taskId @1 :Text; content @2 :Data; }
# The principal was removed. The agent refuses its existing grants and closes its connections.
struct RevokeGrants { principal @0 :Text; }
# Request one secret of a launch on this agent. The agent repeats the request until it is answered.
struct FetchSecret { launch @0 :UInt64; name @1 :Text; frameworkId @2 :Text; taskId @3 :Text; }
# The response to `FetchSecret`. `isMissing`: the masters store no such secret for the task's role.
# A value is sent only over TLS.
struct SecretFetched { launch @0 :UInt64; name @1 :Text; value @2 :Data; isMissing @3 :Bool; error @4 :Text; }
# Request a chunk of the stored content that a launch on this agent names. The agent repeats the request.
struct FetchContent { launch @0 :UInt64; digest @1 :Text; offset @2 :UInt64; frameworkId @3 :Text; taskId @4 :Text; }
# The response to `FetchContent`. `sizeBytes` is the size of the whole content.
struct ContentFetched { launch @0 :UInt64; digest @1 :Text; offset @2 :UInt64; data @3 :Data; sizeBytes @4 :UInt64; error @5 :Text; }

struct AgentMessage { union {
  unset @0 :Void;
  registerAgent @1 :RegisterAgent; agentRegistered @2 :AgentRegistered; agentRefused @3 :AgentRefused;
  statusUpdates @4 :StatusUpdates; acknowledgeStatuses @5 :AcknowledgeStatuses;
  launchTasks @6 :LaunchTasks; killTasks @7 :KillTasks; agentUsage @8 :AgentUsage;
  keepVolumes @9 :KeepVolumes; removeVolumes @10 :RemoveVolumes; volumeReports @11 :VolumeReports;
  resizeTasks @12 :ResizeTasks;
  passedNote @13 :PassedNote;
  usageCounted @15 :UsageCounted;
  revokeGrants @14 :RevokeGrants;
  fetchSecret @16 :FetchSecret; secretFetched @17 :SecretFetched;
  fetchContent @18 :FetchContent; contentFetched @19 :ContentFetched;
} }
