@0xd2a1f0c3b4e59610;
# Values that several links share. Fields are only ever added; the first member of an enum or union is "not set".

struct Scalar { name @0 :Text; amount @1 :Int64; }          # thousandths; mem and disk: bytes
struct Range { first @0 :UInt64; last @1 :UInt64; }         # both ends belong to it
struct Ranges { name @0 :Text; ranges @1 :List(Range); }
struct Items { name @0 :Text; items @1 :List(Text); }
struct Resources { scalars @0 :List(Scalar); ranges @1 :List(Ranges); sets @2 :List(Items); }

struct Reservation {              # of one agent; what was refined out of it is in it no more
  id @0 :Text;                    # unique on the agent
  role @1 :Text; resources @2 :Resources;
  parent @3 :Text;                # the reservation that it was refined out of; empty: of what is unreserved
  isStatic @4 :Bool;              # by the agent's configuration
  principal @5 :Text;             # who made it
  frameworkId @6 :Text;           # whose it is, if a framework's
  labels @7 :List(Label);
  expiresNs @8 :Int64;            # when it ends; 0: never
  isKept @9 :Bool;                # when its framework has ended
}
struct StaticReservation { role @0 :Text; resources @1 :Resources; }
struct Draw { reservation @0 :Text; resources @1 :Resources; }   # what is taken of a reservation

enum VolumeState { unknown @0; creating @1; ready @2; resizing @3; destroying @4; gone @5; failed @6; }
struct Volume {                   # reserved disk of one agent that outlives tasks
  id @0 :Text;                    # unique on the agent
  number @1 :UInt64;              # tells it from others that had its id; never reused in a cluster
  reservation @2 :Text;           # whose disk it takes
  role @3 :Text;                  # of that reservation
  sizeBytes @4 :UInt64;
  isShared @5 :Bool;              # several tasks may use it at once
  principal @6 :Text;             # who made it
  frameworkId @7 :Text;           # and for which framework, if for one
  state @8 :VolumeState;
  disk @9 :Text;                  # which disk, as the resource is named; empty: disk
}
struct Mount { volume @0 :Text; path @1 :Text; isReadOnly @2 :Bool; }   # path: in the sandbox

enum OperationState { unknown @0; pending @1; finished @2; failed @3; }
struct OperationStatus { operationId @0 :Text; frameworkId @1 :Text; agentId @2 :Text; state @3 :OperationState; message @4 :Text; stampNs @5 :Int64; }

struct Booking {                  # a standing order to reserve a part of some agents, for a while, again and again, or for ever
  id @0 :Text; role @1 :Text;
  shareMillionths @2 :UInt32;     # of each agent's amounts; 0: `resources` of each
  resources @3 :Resources;
  attributes @4 :List(Attribute); # that an agent must have; none: every agent
  cron @5 :Text; durationNs @6 :Int64;   # when windows begin (UTC), and how long they are; no cron: one window
  leadNs @7 :Int64;               # how long before a window what becomes free is put by for it
  labels @8 :List(Label); principal @9 :Text;
  isKilling @10 :Bool;            # tasks that are in the way when a window begins
  beginNs @11 :Int64; endNs @12 :Int64;  # the window that is, or comes next; endNs 0: it does not end
  isForced @13 :Bool;             # it takes what is kept free for others' guarantees, too
}
struct Announcement { role @0 :Text; resources @1 :Resources; beginNs @2 :Int64; endNs @3 :Int64; }   # of what a booking takes of an agent

struct Quantity { name @0 :Text; amount @1 :Int64; }         # thousandths, or bytes; of ranges and sets how many
struct Attribute { name @0 :Text; value @1 :Text; }         # of an agent: rack, zone
# Of an agent: an attribute of it has one of these values, or none of them; no values: any. `hostname` and `agent` speak of what it is itself.
struct Constraint {
  attribute @0 :Text; values @1 :List(Text); isNegated @2 :Bool;
  least @3 :Text; most @4 :Text;      # instead of values: numbers, between which the attribute has one; empty: no bound
  pattern @5 :Text;                   # instead of both: a regular expression (RE2) that all of its value matches
}
struct Label { name @0 :Text; value @1 :Text; }             # of a task or framework, opaque to us
struct Variable { name @0 :Text; value @1 :Text; }          # of a task's environment

struct Uri { value @0 :Text; extract @1 :Bool; executable @2 :Bool; filename @3 :Text; checksum @4 :Text; }   # checksum: sha256:… of what is fetched; empty: whatever comes

struct ServicePort { number @0 :UInt16; name @1 :Text; protocol @2 :Text; }   # protocol: tcp or udp
struct Discovery {                # how others find what a task serves; masters carry it and say where the task is
  name @0 :Text;                  # of the service; empty: it serves nothing
  visibility @1 :Text;            # framework, cluster or external: who is meant to find it
  ports @2 :List(ServicePort);
}

enum CheckKind { unknown @0; command @1; http @2; https @3; tcp @4; }
struct Check {                    # asked again and again by the agent while the task runs
  kind @0 :CheckKind;
  isReadiness @1 :Bool;           # whether it can serve by now, which is only told; else whether it is well: it is killed when it is not
  command @2 :List(Text);         # run in the container as the task's user; passes by exit status 0
  port @3 :UInt16;                # of http, https and tcp, in the task's network; 0: the first that it was given
  path @4 :Text;                  # of http and https; passes by a status from 200 to 399
  delayNs @5 :Int64;              # from the task's start to the first
  intervalNs @6 :Int64;           # from the end of one to the next; 0: 10 s
  timeoutNs @7 :Int64;            # of one; 0: 10 s
  graceNs @8 :Int64;              # from the task's start; until then, or until one has passed, failures do not count against its health
  failuresMax @9 :UInt32;         # so many in a row make it fail; 0: 3, for readiness 1
}
enum Verdict { unknown @0; passing @1; failing @2; }
struct PublishedPort {            # of a container with a network of its own
  number @0 :UInt16;              # on which the task listens
  hostPort @1 :UInt16;            # of the task's ports, at which others reach it; 0: the lowest that is left
  protocol @2 :Text;              # tcp or udp; empty: tcp
}
struct Network {                  # not set: the machine's own, where a task may listen on the ports that it was given
  isOwn @0 :Bool;                 # an address of its own, behind the machine's
  published @1 :List(PublishedPort);  # none: each of the task's ports under its own number
  receiveBitsMax @2 :UInt64; sendBitsMax @3 :UInt64;   # a second, on the wire; 0: no limit
}
struct Image {                    # the root file system that a task runs in
  name @0 :Text;                  # debian:12, oci:/srv/images/app:1, https://…/app.tar, dir:/srv/root; empty: the agent's own
  ignoresEntrypoint @1 :Bool;     # the command is all that is run; else it follows the image's entry point, if that has one
}
struct HostPath { source @0 :Text; path @1 :Text; isReadOnly @2 :Bool; }   # of the machine; path: inside, empty: the same
struct ProcessLimit { name @0 :Text; soft @1 :UInt64; hard @2 :UInt64; }   # of each process: NOFILE, CORE, …; the largest number: none
struct Isolation {                # what a task wants of its walls; what opens them must be allowed by its agent (protocol/model/task_permissions.py)
  capabilities @0 :List(Text);    # of the machine's root, such as NET_ADMIN
  isUnfiltered @1 :Bool;          # no call to the kernel is forbidden
  isRootWritable @2 :Bool;        # the machine's files may be changed
  isPinned @3 :Bool;              # it runs on as many cpus as it has, and no other pinned task on these
  hostPaths @4 :List(HostPath);
  devices @5 :List(Text);         # such as /dev/fuse
  processLimits @6 :List(ProcessLimit);
  ioWeight @7 :UInt16;            # 1 to 1000, beside others on the same disk; 0: 100
  readBytesMax @8 :UInt64; writeBytesMax @9 :UInt64;   # a second, of the disk that its sandbox is on; 0: no limit
}
struct Console { hasTerminal @0 :Bool; hasInput @1 :Bool; }    # that operators may attach to; a terminal has input
struct Container {                # what a task may ask of how it is contained
  network @0 :Network;
  image @1 :Image;
  isolation @2 :Isolation;
  secrets @3 :List(Text);         # names of files that the agents' operator keeps for the role; found in secrets/ in the sandbox
  console @4 :Console;
}

struct Group {                    # tasks that begin together on one agent and end together, and share volumes and a directory
  name @0 :Text;
  size @1 :UInt32;                # how many it has, launched in one accept one after the other; 0: the task is by itself
  place @2 :UInt32;               # of the task among them, from 0
  isExpendable @3 :Bool;          # the others go on when it fails or is killed
  isLeading @4 :Bool;             # the others are ended when it has finished
}

struct Execution {                # tasks that run in a program of the framework's, itself a task: their executor
  isExecutor @0 :Bool;            # it is one: its agent hands it the tasks that name it
  executor @1 :Text;              # the task that runs this one, on the same agent; it has no command then
  data @2 :Data;                  # for the executor; opaque to us
}

struct TaskDescription {
  taskId @0 :Text;                # chosen by the framework, unique in it
  name @1 :Text;
  command @2 :List(Text);         # argv; shell text is ["/bin/sh", "-c", text]
  resources @3 :Resources;
  environment @4 :List(Variable);
  uris @5 :List(Uri);
  user @6 :Text;                  # empty: the agent's default
  killGraceNs @7 :Int64;          # SIGTERM to SIGKILL; 0: the agent's default
  labels @8 :List(Label);
  volumes @9 :List(Mount);
  replaces @10 :Text;             # launch it only once that task of the framework is known to have ended; empty: at once
  limits @11 :Resources;          # of cpus and mem, what it may use beyond what is set aside for it; not named: no more
  completionNs @12 :Int64;        # how long it may run; its agent ends it then. 0: for ever
  killSignal @13 :UInt16;         # what asks it to end, SIGKILL follows after the grace; 0: SIGTERM
  priority @14 :Int32;            # among preemptible tasks: the lower goes first
  isPreemptible @15 :Bool;        # it may be ended for a role that has less than its share
  discovery @16 :Discovery;
  checks @17 :List(Check);
  isRevocable @18 :Bool;          # set by the masters: it runs on what was lent, and ends when that is wanted back
  container @19 :Container;
  group @20 :Group;
  execution @21 :Execution;
  cutOffNs @22 :Int64;           # its agent ends it when it has heard no leading master for so long; 0: it runs on
}

enum TaskState {
  unknown @0; staging @1; starting @2; running @3; killing @4;
  finished @5; failed @6; killed @7; error @8; dropped @9; unreachable @10; gone @11;
}

enum TaskReason {
  none @0; commandExited @1; killedByFramework @2; killedByOperator @3; frameworkRemoved @4;
  memoryLimit @5; launchFailed @6; fetchFailed @7; invalidTask @8; agentUnreachable @9;
  agentReturned @10; agentForgot @11; reconciliation @12; agentRestarted @13; supervisorLost @14; agentRemoved @15;
  agentDraining @16; agentGone @17; resized @18; resizeRefused @19; completionTime @20; preempted @21;
  unhealthy @22; checked @23; revoked @24; groupEnded @25; diskLimit @26;
  throttled @27; executorEnded @28; executorSilent @29;
  cutOff @30;
}

struct TaskStatus {
  frameworkId @0 :Text; taskId @1 :Text; agentId @2 :Text;
  launch @3 :UInt64;              # the launch this speaks of; never reused in a cluster
  sequence @4 :UInt64;            # counts the statuses of one launch from 1; 0: an answer outside the stream
  state @5 :TaskState; reason @6 :TaskReason; message @7 :Text;
  stampNs @8 :Int64;
  exitCode @9 :Int32;             # meaningful when exited and signal = 0
  signal @10 :UInt16;             # that ended it; 0 none
  pid @11 :UInt32;                # on the agent's machine, first process of the container
  resize @12 :UInt64;             # number of the newest resize of the launch that the agent has settled
  resizeRefused @13 :Bool;        # and whether it could not be done
  health @14 :Verdict;            # of the task's checks: all pass, or one fails; unknown: no word yet, or none are asked
  readiness @15 :Verdict;
}

struct ContainerUsage {
  cpuNs @0 :UInt64; throttledNs @1 :UInt64; periods @2 :UInt64; throttledPeriods @3 :UInt64;
  memoryBytes @4 :UInt64; memoryPeakBytes @5 :UInt64; pids @6 :UInt32; stampNs @7 :Int64;   # pids: threads, too
  # Of the network, as the container sees it; 0 where it is not counted.
  receivedBytes @8 :UInt64; receivedPackets @9 :UInt64; receiveErrors @10 :UInt64; receiveDrops @11 :UInt64;
  sentBytes @12 :UInt64; sentPackets @13 :UInt64; sendErrors @14 :UInt64; sendDrops @15 :UInt64;
  userNs @16 :UInt64; systemNs @17 :UInt64;                     # of cpuNs
  memoryRssBytes @18 :UInt64; memoryCacheBytes @19 :UInt64;   # of memoryBytes
  processes @20 :UInt32;
  ioReadBytes @21 :UInt64; ioWriteBytes @22 :UInt64;
  cpuStalledNs @23 :UInt64; memoryStalledNs @24 :UInt64;      # some of it waited for that; 0 where the kernel does not say
  diskBytes @25 :UInt64;                                      # in its sandbox, as of some minutes ago
}
