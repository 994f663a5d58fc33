@0xbb27d40f61c8e988;
using V = import "/protocol/values.capnp";
# Events of the agent's checkpoint, which is a local log.

struct AgentNamed { agentId @0 :Text; }
struct BootNoted { bootId @0 :Text; }
struct TaskAccepted { launch @0 :UInt64; frameworkId @1 :Text; role @2 :Text; description @3 :V.TaskDescription; user @4 :Text; principal @5 :Text; }
# startTicks: field 22 of /proc/PID/stat, which identifies a process together with its pid.
# told: the executor's sequence number for this status, if an executor sent it.
# resources: the task's new resources, or empty if they are unchanged.
struct StateChanged { status @0 :V.TaskStatus; startTicks @1 :UInt64; told @2 :UInt64; resources @3 :V.Resources; }
struct StatusAcknowledged { frameworkId @0 :Text; taskId @1 :Text; launch @2 :UInt64; sequence @3 :UInt64; }
struct KillAccepted { frameworkId @0 :Text; taskId @1 :Text; launch @2 :UInt64; graceNs @3 :Int64; reason @4 :V.TaskReason; text @5 :Text; }
struct TaskForgotten { frameworkId @0 :Text; taskId @1 :Text; launch @2 :UInt64; }

# The volume is being created, is ready or was resized.
struct VolumeKept { volume @0 :V.Volume; }
# Deletion of the volume's data has started.
struct VolumeDropped { volume @0 :Text; number @1 :UInt64; }
# Deletion of the volume has finished.
struct VolumeWiped { volume @0 :Text; number @1 :UInt64; }

# From now on the agent accepts only this cluster's masters.
struct ClusterJoined { origin @0 :Text; }

struct CheckpointEvent { union {
  unset @0 :Void;
  agentNamed @1 :AgentNamed; bootNoted @2 :BootNoted; taskAccepted @3 :TaskAccepted; stateChanged @4 :StateChanged;
  statusAcknowledged @5 :StatusAcknowledged; killAccepted @6 :KillAccepted; taskForgotten @7 :TaskForgotten;
  clusterJoined @8 :ClusterJoined;
  volumeKept @9 :VolumeKept; volumeDropped @10 :VolumeDropped; volumeWiped @11 :VolumeWiped;
} }
struct CheckpointBatch { stampNs @0 :Int64; events @1 :List(CheckpointEvent); }
