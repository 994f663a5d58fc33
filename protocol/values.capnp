@0xd2a1f0c3b4e59610;
# Value types that several schemas share. Fields are only ever added. The first member of an enum or
# union means "not set".

# The amount is in thousandths, or in bytes for memory and disk.
struct Scalar { name @0 :Text; amount @1 :Int64; }
struct Range { first @0 :UInt64; last @1 :UInt64; }         # Both ends are inclusive.
struct Ranges { name @0 :Text; ranges @1 :List(Range); }
struct Items { name @0 :Text; items @1 :List(Text); }
struct Resources { scalars @0 :List(Scalar); ranges @1 :List(Ranges); sets @2 :List(Items); }

# Resources of one agent that are reserved for a role. `resources` excludes the parts that were
# refined into child reservations.
struct Reservation {
  id @0 :Text;                    # Unique on the agent.
  role @1 :Text; resources @2 :Resources;
  # The reservation that this one was refined from. Empty: unreserved resources.
  parent @3 :Text;
  isStatic @4 :Bool;              # The reservation comes from the agent's configuration.
  principal @5 :Text;             # The principal that made the reservation.
  # The framework that owns the reservation. Empty if no framework made it.
  frameworkId @6 :Text;
  labels @7 :List(Label);
  expiresNs @8 :Int64;            # When the reservation expires. 0: never.
  isKept @9 :Bool;                # The reservation is kept after its framework is removed.
}
# Resources that an agent's configuration reserves for a role.
struct StaticReservation { role @0 :Text; resources @1 :Resources; }
# The part of an allocation that comes from one reservation.
struct Draw { reservation @0 :Text; resources @1 :Resources; }

# The lifecycle state of a persistent volume.
enum VolumeState { unknown @0; creating @1; ready @2; resizing @3; destroying @4; gone @5; failed @6; }
# A persistent volume: reserved disk space on one agent that outlives tasks.
struct Volume {
  id @0 :Text;                    # Unique on the agent.
  # Distinguishes volumes that had the same id. Never reused in a cluster.
  number @1 :UInt64;
  reservation @2 :Text;           # The reservation that provides the disk space.
  role @3 :Text;                  # The role of that reservation.
  sizeBytes @4 :UInt64;
  isShared @5 :Bool;              # Several tasks may use the volume at once.
  principal @6 :Text;             # The principal that created the volume.
  frameworkId @7 :Text;           # The framework that created the volume, if any.
  state @8 :VolumeState;
  disk @9 :Text;                  # The name of the disk resource. Empty: "disk".
}
# Mounts a persistent volume in a task. `path` is in the sandbox, or if absolute in the image.
struct Mount { volume @0 :Text; path @1 :Text; isReadOnly @2 :Bool; }

# The state of a reservation or volume operation.
enum OperationState { unknown @0; pending @1; finished @2; failed @3; }
# The status of an operation that was given an id.
struct OperationStatus { operationId @0 :Text; frameworkId @1 :Text; agentId @2 :Text; state @3 :OperationState; message @4 :Text; stampNs @5 :Int64; }

# A scheduled or percentage reservation on a set of agents: for one period, recurring or permanent.
struct Booking {
  id @0 :Text; role @1 :Text;
  # The share of each agent's resources. 0: reserve `resources` on each agent.
  shareMillionths @2 :UInt32;
  resources @3 :Resources;
  attributes @4 :List(Attribute); # The attributes that an agent must have. Empty: every agent.
  # `cron` gives the start of each window in UTC, and `durationNs` its length. An empty `cron` means
  # a single window.
  cron @5 :Text; durationNs @6 :Int64;
  # How long before a window freed resources start to be held for it.
  leadNs @7 :Int64;
  labels @8 :List(Label); principal @9 :Text;
  # Kill the tasks that still occupy the booked resources when a window starts.
  isKilling @10 :Bool;
  # `beginNs` and `endNs` bound the current or next window. An `endNs` of 0 means no end.
  beginNs @11 :Int64; endNs @12 :Int64;
  # Also take resources that are held back for other roles' guarantees.
  isForced @13 :Bool;
}
# The resources that a booking takes from an agent, and for which period.
struct Announcement { role @0 :Text; resources @1 :Resources; beginNs @2 :Int64; endNs @3 :Int64; }

# An amount of a resource, in thousandths, or in bytes for memory and disk. For ranges and sets,
# each element counts as 1,000.
struct Quantity { name @0 :Text; amount @1 :Int64; }
# An agent attribute, such as its rack or zone.
struct Attribute { name @0 :Text; value @1 :Text; }
# A condition on an agent attribute. The attribute must have one of `values` or, if `isNegated`,
# none of them. With no values, it only has to exist. Every agent has the attributes `hostname` and
# `agent` (its id).
struct Constraint {
  attribute @0 :Text; values @1 :List(Text); isNegated @2 :Bool;
  # `least` and `most` replace `values` with inclusive numeric bounds. Empty: no bound.
  least @3 :Text; most @4 :Text;
  # Replaces values and bounds with an RE2 pattern that the whole value must match.
  pattern @5 :Text;
}
# A label on a task, framework or reservation. Names that start with `quorate.` are reserved.
struct Label { name @0 :Text; value @1 :Text; }
struct Variable { name @0 :Text; value @1 :Text; }          # An environment variable of a task.

# A file to fetch into the sandbox before the task starts. `checksum` is the expected digest of the
# download (`sha256:…`); if it is empty, the download is not verified.
struct Uri {
  value @0 :Text; extract @1 :Bool; executable @2 :Bool; filename @3 :Text; checksum @4 :Text;
  # With `extract`: the agent unpacks the archive once, and all tasks share that copy read-only.
  isShared @5 :Bool;
}

# A port of a service. `protocol` is tcp or udp.
struct ServicePort { number @0 :UInt16; name @1 :Text; protocol @2 :Text; }
# Service discovery information. The masters list it together with the task's host.
struct Discovery {
  name @0 :Text;                  # The service's name. Empty: the task provides no service.
  visibility @1 :Text;            # The intended audience: framework, cluster or external.
  ports @2 :List(ServicePort);
}

# How a check probes the task.
enum CheckKind { unknown @0; command @1; http @2; https @3; tcp @4; }
# A health or readiness check, which the agent runs periodically while the task runs.
struct Check {
  kind @0 :CheckKind;
  # A readiness check is only reported. A failing health check (the default) kills the task.
  isReadiness @1 :Bool;
  command @2 :List(Text);         # Runs in the container as the task's user. Exit status 0 passes.
  # For http, https and tcp: the port in the task's network. 0: the task's first port.
  port @3 :UInt16;
  # For http and https: the request path. A status from 200 to 399 passes.
  path @4 :Text;
  delayNs @5 :Int64;              # The time from the task's start to the first check.
  # The time from the end of one check to the start of the next. 0: 10 s.
  intervalNs @6 :Int64;
  timeoutNs @7 :Int64;            # The timeout of one check. 0: 10 s.
  # Health check failures are ignored for this long after the task's start, or until the check first
  # passes.
  graceNs @8 :Int64;
  # The number of consecutive failures after which the check fails. 0: 3, or 1 for a readiness
  # check.
  failuresMax @9 :UInt32;
}
# The result of a task's health or readiness checks.
enum Verdict { unknown @0; passing @1; failing @2; }
struct PublishedPort {            # A port mapping of a container with a bridge network.
  number @0 :UInt16;              # The port on which the task listens in the container.
  # The host port, which must be among the task's ports. 0: the lowest unused one.
  hostPort @1 :UInt16;
  protocol @2 :Text;              # Either tcp or udp. Empty: tcp.
}
# A task's network. By default the task uses the host's network and may listen on its allocated
# ports.
struct Network {
  # Use a bridge network, in which the task has its own IP address behind the host's.
  isOwn @0 :Bool;
  # The port mappings. Empty: publish each of the task's ports under the same number.
  published @1 :List(PublishedPort);
  # `receiveBitsMax` and `sendBitsMax` limit the bits per second on the wire. 0: no limit.
  receiveBitsMax @2 :UInt64; sendBitsMax @3 :UInt64;
}
struct Image {                    # The root file system in which a task runs.
  # For example debian:12, oci:/srv/images/app:1, https://…/app.tar or dir:/srv/root. Empty: the
  # host's file system.
  name @0 :Text;
  # Run only the task's command. By default the command is appended to the image's entry point, if
  # there is one.
  ignoresEntrypoint @1 :Bool;
}
# A bind mount of the host path `source` at `path` in the container. An empty `path` means the same
# path as `source`.
struct HostPath { source @0 :Text; path @1 :Text; isReadOnly @2 :Bool; }
# A per-process resource limit (rlimit) such as NOFILE or CORE. The largest UInt64 means unlimited.
struct ProcessLimit { name @0 :Text; soft @1 :UInt64; hard @2 :UInt64; }
# A task's isolation options. Options that weaken isolation need the agent's permission (see
# protocol/model/task_permissions.py).
struct Isolation {
  capabilities @0 :List(Text);    # Linux capabilities on the host, such as NET_ADMIN.
  isUnfiltered @1 :Bool;          # Run without the seccomp filter.
  isRootWritable @2 :Bool;        # Allow writes to the host's file system.
  # Pin the task to as many CPUs as it is allocated, which no other pinned task uses.
  isPinned @3 :Bool;
  hostPaths @4 :List(HostPath);
  devices @5 :List(Text);         # Devices that the task may use, such as /dev/fuse.
  processLimits @6 :List(ProcessLimit);
  # The I/O weight relative to other tasks on the same disk, from 1 to 1000. 0: 100.
  ioWeight @7 :UInt16;
  # `readBytesMax` and `writeBytesMax` limit the bytes per second on the sandbox's disk. 0: no
  # limit.
  readBytesMax @8 :UInt64; writeBytesMax @9 :UInt64;
}
# Gives a task a terminal or an open stdin to which operators can attach. A terminal implies input.
struct Console { hasTerminal @0 :Bool; hasInput @1 :Bool; }
# A variable whose value is a secret of the task's role. The description never holds the value.
struct SecretVariable {
  name @0 :Text; secret @1 :Text;
  # The secret's version when the workload was applied. A task always gets the current value.
  secretVersion @2 :UInt64;
}
# A file that the agent provides before the task starts. Its content is a secret if `secret` is set,
# stored content if `digest` is set, and `content` otherwise.
struct TaskFile {
  path @0 :Text;                  # In the sandbox, or if absolute in the task's file system.
  content @1 :Data;
  digest @2 :Text;                # `sha256:…` of content that the masters store for the task's role.
  secret @3 :Text;
  secretVersion @4 :UInt64;       # As in SecretVariable.
  mode @5 :UInt16;                # The permission bits. 0: 0400 for a secret, and 0644 otherwise.
  isArchive @6 :Bool;             # The stored content is a tar archive, and `path` a directory.
}
struct Container {                # A task's container options.
  network @0 :Network;
  image @1 :Image;
  isolation @2 :Isolation;
  # The names of secrets that the agent's operator provides for the role. They appear in secrets/ in
  # the sandbox.
  secrets @3 :List(Text);
  console @4 :Console;
  # Make the agent's Python and Quorate available read-only. $QUORATE_PYTHON names the interpreter.
  hasRuntime @5 :Bool;
  secretVariables @6 :List(SecretVariable);
  files @7 :List(TaskFile);
}

# Membership of a task group: tasks that start and end together on one agent, and share volumes and
# a directory.
struct Group {
  name @0 :Text;
  # The number of tasks in the group, which must be consecutive in one accept. 0: the task is not in
  # a group.
  size @1 :UInt32;
  place @2 :UInt32;               # The task's index in the group, from 0.
  isExpendable @3 :Bool;          # The other tasks keep running if this one fails or is killed.
  isLeading @4 :Bool;             # The other tasks are killed when this one finishes.
}

struct Execution {                # Makes a task a custom executor, or assigns the task to one.
  # The task is an executor: the agent passes it the tasks that name it.
  isExecutor @0 :Bool;
  # The task id of the executor that runs this task, on the same agent. Such a task has no command.
  executor @1 :Text;
  data @2 :Data;                  # Opaque data for the executor.
}

# Everything that is needed to launch a task.
struct TaskDescription {
  taskId @0 :Text;                # Chosen by the framework, and unique within it.
  name @1 :Text;
  # The argument vector. For a shell command, use ["/bin/sh", "-c", text].
  command @2 :List(Text);
  resources @3 :Resources;
  environment @4 :List(Variable);
  uris @5 :List(Uri);
  user @6 :Text;                  # The user to run as. Empty: the agent's default user.
  # The time between the kill signal and SIGKILL. 0: the agent's default.
  killGraceNs @7 :Int64;
  labels @8 :List(Label);
  volumes @9 :List(Mount);
  # The id of an earlier task of the framework. The launch is refused with MAY_STILL_RUN until that
  # task is known to have ended.
  replaces @10 :Text;
  # Upper limits on cpus and mem, above the amounts in `resources`. A resource that is not listed is
  # limited to its allocation.
  limits @11 :Resources;
  # The maximum run time, after which the agent kills the task. 0: no limit.
  completionNs @12 :Int64;
  # The signal that asks the task to stop; SIGKILL follows after the grace period. 0: the image's
  # StopSignal, or else SIGTERM.
  killSignal @13 :UInt16;
  # Among preemptible tasks, those with a lower priority are preempted first.
  priority @14 :Int32;
  # The task may be preempted in favor of a role that is below its fair share.
  isPreemptible @15 :Bool;
  discovery @16 :Discovery;
  checks @17 :List(Check);
  # Set by the master: the task runs on revocable resources and is killed when they are revoked.
  isRevocable @18 :Bool;
  container @19 :Container;
  group @20 :Group;
  execution @21 :Execution;
  # The disconnect timeout: the agent kills the task after this long without contact with a leader.
  # 0: the task keeps running.
  cutOffNs @22 :Int64;
  # Bytes that Quorate stores and lists with the task but does not interpret.
  opaque @23 :Data;
}

# The state of a task. Staging, starting, running and killing are active. Finished, failed, killed,
# error, dropped and gone are terminal. Unreachable is not terminal: the task may still be running
# on an agent that has stopped responding.
enum TaskState {
  unknown @0; staging @1; starting @2; running @3; killing @4;
  finished @5; failed @6; killed @7; error @8; dropped @9; unreachable @10; gone @11;
}

# The cause of a task's status update.
enum TaskReason {
  none @0;                        # The status has no particular cause.
  commandExited @1;               # The command exited by itself.
  killedByFramework @2;           # The framework killed the task.
  killedByOperator @3;            # An operator killed the task.
  frameworkRemoved @4;            # The task's framework was removed.
  memoryLimit @5;                 # The task exceeded its memory limit.
  launchFailed @6;                # The agent could not start the container or the command.
  fetchFailed @7;                 # The agent could not fetch a file or an image.
  invalidTask @8;                 # The task's description is not valid.
  agentUnreachable @9;            # The agent has stopped responding.
  agentReturned @10;              # The unreachable agent has reconnected.
  agentForgot @11;                # The agent reconnected without the task.
  reconciliation @12;             # The status answers a reconciliation.
  agentRestarted @13;             # The agent's host rebooted.
  supervisorLost @14;             # The task's supervisor died, so the exit status is unknown.
  agentRemoved @15;               # The unreachable agent never reconnected.
  agentDraining @16;              # The agent was drained.
  agentGone @17;                  # An operator declared the agent gone.
  resized @18;                    # The agent applied a resize.
  resizeRefused @19;              # The agent could not apply a resize.
  completionTime @20;             # The task exceeded its maximum run time.
  preempted @21;                  # The task's resources were needed for another role.
  unhealthy @22;                  # A health check failed too often.
  checked @23;                    # The result of a health or readiness check has changed.
  revoked @24;                    # The task's revocable resources were revoked.
  groupEnded @25;                 # Another task of the group ended.
  diskLimit @26;                  # The task exceeded its disk limit.
  throttled @27;                  # The revocable task's CPU share changed to protect regular tasks.
  executorEnded @28;              # The task's executor ended.
  executorSilent @29;             # The executor did not subscribe or kill a task in time.
  cutOff @30;                     # The task's disconnect timeout expired.
}

# The recorded totals of an ended task.
struct TaskTotals {
  # The agent measured the container. Otherwise only `waitedNs` is valid.
  isMeasured @0 :Bool;
  cpuNs @1 :UInt64;
  memoryPeakBytes @2 :UInt64;     # The kernel's high-water mark, which includes page cache.
  oomKills @3 :UInt64;            # Processes that the kernel killed for lack of memory.
  runNs @4 :Int64;                # The time from the container's start to its exit.
  # The time from the framework's resource request to the launch. 0: there was no request.
  waitedNs @5 :Int64;
}

# A status update of a task.
struct TaskStatus {
  frameworkId @0 :Text; taskId @1 :Text; agentId @2 :Text;
  launch @3 :UInt64;              # The number of the task's launch. Never reused in a cluster.
  # Numbers the statuses of one launch, from 1. 0: a status outside that sequence, such as a
  # reconciliation result, which needs no acknowledgement. The numbers jump ahead after a restore.
  sequence @4 :UInt64;
  state @5 :TaskState; reason @6 :TaskReason; message @7 :Text;
  stampNs @8 :Int64;
  exitCode @9 :Int32;             # Valid if the process has exited and `signal` is 0.
  signal @10 :UInt16;             # The signal that ended the process, or 0.
  pid @11 :UInt32;                # The host pid of the container's first process.
  resize @12 :UInt64;             # The number of the latest resize that the agent has processed.
  resizeRefused @13 :Bool;        # That resize was refused.
  # Passing if all health checks pass, and failing if one fails. Unknown if there is no result yet
  # or the task has no health check.
  health @14 :Verdict;
  readiness @15 :Verdict;
  usage @16 :TaskTotals;          # Set in a terminal status, from log version 2.
  # `data` and `labels` are set by the task's executor, from log version 2.
  data @17 :Data; labels @18 :List(Label);
  # Further bytes from the executor, for a gateway that translates another API's statuses.
  opaque @19 :Data;
}

# One sample of a container's resource usage.
struct ContainerUsage {
  cpuNs @0 :UInt64; throttledNs @1 :UInt64; periods @2 :UInt64; throttledPeriods @3 :UInt64;
  # `pids` counts both processes and threads.
  memoryBytes @4 :UInt64; memoryPeakBytes @5 :UInt64; pids @6 :UInt32; stampNs @7 :Int64;
  # The network counters are from the container's point of view, and are 0 if not measured.
  receivedBytes @8 :UInt64; receivedPackets @9 :UInt64; receiveErrors @10 :UInt64; receiveDrops @11 :UInt64;
  sentBytes @12 :UInt64; sentPackets @13 :UInt64; sendErrors @14 :UInt64; sendDrops @15 :UInt64;
  # `userNs` and `systemNs` are the parts of `cpuNs`.
  userNs @16 :UInt64; systemNs @17 :UInt64;
  # `memoryRssBytes` and `memoryCacheBytes` are parts of `memoryBytes`.
  memoryRssBytes @18 :UInt64; memoryCacheBytes @19 :UInt64;
  processes @20 :UInt32;
  ioReadBytes @21 :UInt64; ioWriteBytes @22 :UInt64;
  # `cpuStalledNs` and `memoryStalledNs` are pressure stall times (PSI "some"); 0 if the kernel does
  # not report them.
  cpuStalledNs @23 :UInt64; memoryStalledNs @24 :UInt64;
  # The sandbox's size, which may be a few minutes old.
  diskBytes @25 :UInt64;
  # The number of the container's processes that the kernel killed for lack of memory.
  oomKills @26 :UInt64;
  # `memoryBytes` without the inactive page cache, which the kernel reclaims first.
  workingSetBytes @27 :UInt64;
}

# A salted SCRAM-SHA-256 verifier. It can check a secret but cannot be used in place of one.
struct SecretVerifier { salt @0 :Data; iterations @1 :UInt32; stored @2 :Data; server @3 :Data; }
# An access rule. `subject` is a principal or `group:NAME`. It may perform `actions` in `role` and
# its descendants, or in the whole cluster if `role` is empty. `osUsers` are the operating-system
# users that its tasks may run as.
struct AccessRule { subject @0 :Text; actions @1 :List(Text); role @2 :Text; osUsers @3 :List(Text); }
