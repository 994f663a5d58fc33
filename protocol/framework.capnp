@0xc5d3e4917f0b6833;
using V = import "/protocol/values.capnp";
# Messages between a framework's scheduler and the leading master. The scheduler numbers each call
# in its `call` field, and the response repeats that number.

# Register a framework, or reconnect it after a restart or a failover.
struct Subscribe {
  call @0 :UInt64;
  # Empty registers a new framework, unless `token` is already known.
  frameworkId @1 :Text;
  # A random value that the scheduler chooses once, so that a retried first call finds the same
  # framework.
  token @2 :Text;
  name @3 :Text; user @4 :Text; hostname @5 :Text;
  roles @6 :List(Text);
  # How long the framework's tasks keep running while its scheduler is disconnected.
  failoverTimeoutNs @7 :Int64;
  labels @8 :List(V.Label);
  # Receive only offers that pass one of the filters for their role. Empty: receive all offers.
  filters @9 :List(OfferFilter);
  takesInverse @10 :Bool;         # The scheduler handles inverse offers.
  revocable @11 :Revocable;
  isRegionAware @12 :Bool;        # Also receive offers from agents outside the masters' region.
  # The fencing token of a replicated scheduler. A subscription with a lower epoch than an earlier
  # one is refused with FENCED.
  epoch @13 :UInt64;
  # The features that the framework declares. The master lists them and does not act on them.
  capabilities @14 :List(Text);
  webUrl @15 :Text;               # The http or https address of the framework's own web page.
  # Bytes that Quorate stores and lists with the framework but does not interpret.
  opaque @16 :Data;
}
# Whether a framework receives offers of revocable resources, which can be taken back at any time:
# never (refused), in addition to regular offers (taken), or exclusively (only).
enum Revocable { refused @0; taken @1; only @2; }
# Restricts offers to agents that meet `constraints` and to at least the amounts in `least`. An
# empty `role` applies the filter to all of the framework's roles.
struct OfferFilter { role @0 :Text; constraints @1 :List(V.Constraint); least @2 :List(V.Quantity); }
# The response to `Subscribe`. `tasks` has the status of every task that is not terminal.
struct Subscribed { call @0 :UInt64; frameworkId @1 :Text; tasks @2 :List(V.TaskStatus); }

# An operation that launches a task on the accepted offers.
struct LaunchTask {
  description @0 :V.TaskDescription;
  # The reservations to use first, in order. Empty: use all offered reservations, most refined
  # first. "-": use none.
  reservations @1 :List(Text);
  # The agent of the task, in an accept that launches a gang on the offers of several agents.
  agentId @2 :Text;
}
# An operation that kills a task. If `graceNs` is 0, the task's own grace period applies.
struct KillTask { taskId @0 :Text; graceNs @1 :Int64; }
# An operation that reserves offered resources for a role. If `operationId` is set, the result
# arrives as an operation update.
struct Reserve {
  operationId @0 :Text;
  # The reservation's name on the agent. Using an existing name grows that reservation and restarts
  # its TTL. Empty: the master chooses a name.
  reservation @1 :Text;
  role @2 :Text;                  # One of the framework's roles, or a descendant of one.
  resources @3 :V.Resources;      # Must be part of the accepted offers.
  # The reservation to take the resources from. Empty: unreserved resources.
  source @4 :Text;
  labels @5 :List(V.Label);
  ttlNs @6 :Int64;                # The reservation's lifetime. 0: it does not expire.
  isKept @7 :Bool;                # Keep the reservation after the framework is removed.
}
# An operation that returns reserved resources to the parent reservation or the unreserved pool.
# Empty `resources` returns all of the reservation that is in the offers.
struct Unreserve { operationId @0 :Text; reservation @1 :Text; resources @2 :V.Resources; }
# An operation that creates a persistent volume from a reservation's disk. `disk` is the name of the
# disk resource (empty: "disk"). Several tasks can use a volume at once if `isShared`.
struct CreateVolume { operationId @0 :Text; volume @1 :Text; reservation @2 :Text; sizeBytes @3 :UInt64; isShared @4 :Bool; disk @5 :Text; }
# An operation that changes the size of a persistent volume.
struct ResizeVolume { operationId @0 :Text; volume @1 :Text; sizeBytes @2 :UInt64; }
# An operation that deletes a persistent volume and its contents.
struct DestroyVolume { operationId @0 :Text; volume @1 :Text; }
struct Operation { union {
  unset @0 :Void; launchTask @1 :LaunchTask; killTask @2 :KillTask;
  reserve @3 :Reserve; unreserve @4 :Unreserve;
  createVolume @5 :CreateVolume; resizeVolume @6 :ResizeVolume; destroyVolume @7 :DestroyVolume;
} }

# Apply operations to offers of one agent, in order and atomically. Unused resources are not offered
# to the framework again for `refuseNs`. The offers may belong to several agents if every operation
# is a launch that names its agent.
struct Accept { call @0 :UInt64; offers @1 :List(Text); operations @2 :List(Operation); refuseNs @3 :Int64; }
# Return offers. Their resources are not offered to the framework again for `refuseNs`.
struct Decline { call @0 :UInt64; offers @1 :List(Text); refuseNs @2 :Int64; }
# Resume offers for `roles` (empty: all roles) and clear their decline filters.
struct Revive { call @0 :UInt64; roles @1 :List(Text); }
# Stop offers for `roles` (empty: all roles) until `Revive`.
struct Suppress { call @0 :UInt64; roles @1 :List(Text); }
# Replace the roles and filters given in `Subscribe`. Offers for roles that remain stay valid.
struct SetRoles { call @0 :UInt64; roles @1 :List(Text); filters @2 :List(OfferFilter); }
# A resource request for `count` tasks on agents that meet `constraints`.
# `amounts` is the size of one task.
struct Want { amounts @0 :List(V.Quantity); count @1 :UInt32; constraints @2 :List(V.Constraint); }
# Replace the framework's resource requests for a role; an empty list stops its offers there. Each
# launch reduces the matching request. Requests end with the subscription.
struct Request {
  call @0 :UInt64; role @1 :Text; wants @2 :List(Want);
  # Offer resources for all of the tasks at once, or for none. The first launch ends the request.
  isGang @3 :Bool;
  perAgent @4 :UInt32;            # The most tasks of a gang on one agent. 0: no limit.
}
# Watch the free resources of every agent, in a role that uses transactions and not offers. The
# master sends a full `ClusterView` and then the changes.
struct Observe { call @0 :UInt64; role @1 :Text; }
# An agent and its free resources, as part of a `ClusterView`.
struct AgentState {
  agentId @0 :Text; hostname @1 :Text; address @2 :Text; attributes @3 :List(V.Attribute);
  # `version` increases with each change; 0 means that the agent is gone.
  free @4 :V.Resources; version @5 :UInt64;
}
# A page of agent states or changes to them. If `isFirst`, discard all earlier state.
struct ClusterView { role @0 :Text; agents @1 :List(AgentState); isFirst @2 :Bool; }
# Tasks to launch on one agent. If `version` is not 0, the agent must still have that version;
# otherwise the tasks only have to fit.
struct Placement { agentId @0 :Text; version @1 :UInt64; launches @2 :List(V.TaskDescription); }
# Launch tasks without offers; the master checks each placement against the current state. Set
# `isAgain` when retrying after a lost response, so that placements that are already launched count
# as successful.
struct Transact { call @0 :UInt64; role @1 :Text; placements @2 :List(Placement); isAllOrNothing @3 :Bool; isAgain @4 :Bool; }
# A placement that was refused. `placement` is its index in the transaction, from 0.
struct Conflict { placement @0 :UInt32; reason @1 :Text; text @2 :Text; }
# The response to `Transact`. If `isCommitted` is false, no task was launched.
struct Transacted { call @0 :UInt64; isCommitted @1 :Bool; conflicts @2 :List(Conflict); }
struct KillTasksCall { call @0 :UInt64; kills @1 :List(KillTask); }
# Resize a running task. `resources` has the new amounts of cpus, mem or both.
struct ResizeTask { call @0 :UInt64; taskId @1 :Text; resources @2 :V.Resources; }
struct Acknowledgement { taskId @0 :Text; launch @1 :UInt64; sequence @2 :UInt64; }
# Confirm that status updates were handled, so that the master stops resending them.
struct Acknowledge { acknowledgements @0 :List(Acknowledgement); }
# Request the latest status of `tasks` (empty: every task that is not terminal).
struct Reconcile { call @0 :UInt64; tasks @1 :List(Text); }
# Kill all of the framework's tasks and remove the framework.
struct Teardown { call @0 :UInt64; }
# Disconnect and let the tasks run, at most for the failover timeout. The framework is removed when
# its last task ends, unless it subscribes again.
struct Leave { call @0 :UInt64; }
# The response to a call. `refused` is empty on success; otherwise it is the reason's name, and
# `text` explains it.
struct CallDone { call @0 :UInt64; refused @1 :Text; text @2 :Text; }

# Resources of one agent, offered to one role of a framework. The offer is valid until it is
# accepted, declined or rescinded.
struct Offer {
  offerId @0 :Text; agentId @1 :Text; hostname @2 :Text; address @3 :Text; role @4 :Text;
  resources @5 :V.Resources; attributes @6 :List(V.Attribute);
  reserved @7 :List(V.Reservation);   # The parts of `resources` that are reserved.
  # The volumes that the framework may use. Their disk is not included in `resources`.
  volumes @8 :List(V.Volume);
  # Other frameworks may be offered the same resources; the first to accept gets them.
  isShared @9 :Bool;
  # `unavailableNs` and `availableNs` are the start and end of the agent's next drain; 0 if unknown.
  unavailableNs @10 :Int64; availableNs @11 :Int64;
  bookings @12 :List(V.Announcement);  # Current or upcoming bookings of this agent for other roles.
  # The resources are revocable. When their owner needs them, tasks on them get a preemption notice
  # and are then killed.
  isRevocable @13 :Bool;
  # In an offer for a gang, the number of tasks that it holds of each item of the request.
  gangCounts @14 :List(UInt32);
}
# A request to move tasks off an agent before it is drained at `unavailableNs`.
struct InverseOffer {
  offerId @0 :Text; agentId @1 :Text; hostname @2 :Text;
  # `tasks` lists up to 1,000 of the framework's tasks on the agent.
  unavailableNs @3 :Int64; availableNs @4 :Int64; tasks @5 :List(Text);
  # If `booking` is set, only the listed tasks conflict with that booking. If `mayStay`, they are
  # not killed when they stay.
  booking @6 :Text; mayStay @7 :Bool;
}
struct InverseOffers { offers @0 :List(InverseOffer); }
# The inverse offers are void, because the drain was cancelled or the tasks have left.
struct InverseRescinded { offers @0 :List(Text); }
# Accept or decline inverse offers. The reply only informs the operator. `refuseNs` is the delay
# before a declined inverse offer is sent again.
struct AnswerInverse { call @0 :UInt64; offers @1 :List(Text); isAccepted @2 :Bool; refuseNs @3 :Int64; }
# A preemption notice: `tasks` are killed unless they end within `graceNs`. Either a role below its
# fair share needs their resources, or they run on revocable resources that are being revoked.
struct Recall { agentId @0 :Text; role @1 :Text; tasks @2 :List(Text); graceNs @3 :Int64; }
struct Recalls { recalls @0 :List(Recall); }
struct Offers { offers @0 :List(Offer); }
# The offers are void. Accepting one is refused with UNKNOWN_OFFER.
struct Rescinded { offers @0 :List(Text); }
# Task status updates. Acknowledge each status whose `sequence` is not 0.
struct Updates { statuses @0 :List(V.TaskStatus); }
# The results of operations that have an id. Acknowledge each that has finished or failed.
struct OperationUpdates { statuses @0 :List(V.OperationStatus); }
struct AcknowledgeOperations { operations @0 :List(Text); }
# Request the status of `operations` (empty: every operation that the master remembers).
struct ReconcileOperations { call @0 :UInt64; operations @1 :List(Text); }
# The framework was torn down or its scheduler was replaced. The scheduler must stop.
struct FrameworkFailed { reason @0 :Text; text @1 :Text; }

# A framework message to or from the executor with task id `taskId`. It is forwarded immediately,
# and is neither stored nor acknowledged.
struct Note { taskId @0 :Text; content @1 :Data; }

# An encoded key-value request of rlog/spaces.capnp. It needs no subscription. Requests are handled
# in the order in which they arrive on the connection.
struct Keep { request @0 :Data; }
# The encoded response to a `Keep` request.
struct Kept { answer @0 :Data; }

struct FrameworkMessage { union {
  unset @0 :Void;
  subscribe @1 :Subscribe; subscribed @2 :Subscribed;
  accept @3 :Accept; decline @4 :Decline; revive @5 :Revive; suppress @6 :Suppress;
  killTasks @7 :KillTasksCall; acknowledge @8 :Acknowledge; reconcile @9 :Reconcile; teardown @10 :Teardown;
  callDone @11 :CallDone;
  offers @12 :Offers; rescinded @13 :Rescinded; updates @14 :Updates; frameworkFailed @15 :FrameworkFailed;
  keep @16 :Keep; kept @17 :Kept;
  leave @18 :Leave;
  request @19 :Request;
  operationUpdates @20 :OperationUpdates; acknowledgeOperations @21 :AcknowledgeOperations;
  reconcileOperations @22 :ReconcileOperations;
  inverseOffers @23 :InverseOffers; inverseRescinded @24 :InverseRescinded; answerInverse @25 :AnswerInverse;
  resizeTask @26 :ResizeTask;
  observe @27 :Observe; clusterView @28 :ClusterView; transact @29 :Transact; transacted @30 :Transacted;
  recalls @31 :Recalls;
  note @32 :Note;
  setRoles @33 :SetRoles;
} }
