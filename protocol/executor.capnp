@0x9ad0c7e3b85f1744;
using V = import "/protocol/values.capnp";
# Messages between a framework's executor and its agent, over the Unix socket `executor.sock` in the
# executor's sandbox.

# The first message on each connection. `launches` lists the executor's running tasks and those
# whose terminal status has not been acknowledged.
struct SubscribeExecutor { token @0 :Text; launches @1 :List(UInt64); }
# `taskId` is the id of the executor's own task, and `data` is that task's `execution.data`.
struct ExecutorSubscribed { agentId @0 :Text; frameworkId @1 :Text; taskId @2 :Text; data @3 :Data; }
# Start a task. The agent may resend this; the executor must start each launch only once.
struct LaunchInExecutor { launch @0 :UInt64; description @1 :V.TaskDescription; }
# Kill a task. If it has not ended after `graceNs`, the agent kills the executor.
struct KillInExecutor { launch @0 :UInt64; graceNs @1 :Int64; }
# A task's status. The executor resends it after each subscription until it is acknowledged.
struct ExecutorStatus {
  launch @0 :UInt64;
  sequence @1 :UInt64;            # Numbers the statuses of one launch, from 1.
  state @2 :V.TaskState;          # Running, finished, failed or killed.
  message @3 :Text;
  # `data`, `labels` and `opaque` are copied to the status that the scheduler receives.
  data @4 :Data; labels @5 :List(V.Label); opaque @6 :Data;
}
# The agent has written the status to its disk.
struct ExecutorAcknowledge { launch @0 :UInt64; sequence @1 :UInt64; }
# A framework message to or from the scheduler. Delivery is not guaranteed.
struct ExecutorNote { content @0 :Data; }
# The executor must end all its tasks, report their statuses and exit.
struct ShutdownExecutor { graceNs @0 :Int64; }

struct ExecutorMessage { union {
  unset @0 :Void;
  subscribeExecutor @1 :SubscribeExecutor; executorSubscribed @2 :ExecutorSubscribed;
  launchInExecutor @3 :LaunchInExecutor; killInExecutor @4 :KillInExecutor;
  executorStatus @5 :ExecutorStatus; executorAcknowledge @6 :ExecutorAcknowledge;
  executorNote @7 :ExecutorNote; shutdownExecutor @8 :ShutdownExecutor;
} }
