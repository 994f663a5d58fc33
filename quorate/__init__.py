"""The public SDK of Quorate: `from quorate import Driver, Scheduler, TaskDescription`.

Each name is imported on first use, so that the command line starts quickly.
"""

import importlib

EXPORTS = {
    "schedulers.sdk": (
        "Backoff DeclarativeScheduler Home Instance InstanceSpec Instances Launch "
        "LeadershipLostError PlacementRule PortSpec Record Replica ReplicaSet ReplicaSets "
        "Resizer Revision Store StoreFullError Table Term Timers UnstorableError UpdatePolicy "
        "FieldError File Limits SecretValue TaskFields TaskTemplate "
        "VolumeSpec is_failure run_replica stored_size"
    ),
    "schedulers.sdk.http": (
        "Caller HttpError Listener LocalRoute Request Response Route "
        "event_stream json_response listen read_json serve_replica"
    ),
    "schedulers.ends": "TaskEnd classify_end describe_end",
    "quorate.testing": "SimulatedAgent SimulatedCluster SimulatedReplica SimulatedTask simulate",
    "quorate.events.stream": "EventStream",
    "quorate.events.changes": "AgentChanged ClusterSnapshot FrameworkChanged TaskAdded TaskChanged",
    "schedulers.driver": "Driver Scheduler",
    "schedulers.identity": "Framework",
    "schedulers.executor": "Executor TaskResult serve",
    "schedulers.groups": "make_group",
    "schedulers.matching": "Demand Matching list_ports match_offers want_all",
    "schedulers.refusals": "is_transient",
    "schedulers.gangs": "match_gang",
    "schedulers.locality": "Locality LocalityQueue",
    "schedulers.output": "TaskOutput",
    "schedulers.input": "TaskInput",
    "schedulers.keeper": "StateClient",
    "rlog.client": (
        "Change Condition Connection Election HeldLease Journal Leadership Mirror Refusal "
        "Writer connect"
    ),
    "rlog.objects": "ObjectReplica ReplicationError",
    "protocol.constraints": "parse_constraint",
    "protocol.credentials": "Credentials load_credentials",
    "protocol.errors": "Denied QuorateError TimedOut Unavailable",
    "protocol.model.task": "is_ended",
    "protocol.resources": "Resources format_resources parse_resources",
    "protocol.transport.reconnecting_client": "ConnectionTimeouts",
    "protocol.messages.framework": (
        "AgentState ClusterView Conflict CreateVolume DestroyVolume InverseOffer KillTask "
        "LaunchTask Note Offer OfferFilter Placement Recall Reserve ResizeVolume Revocable "
        "Transacted Unreserve Want"
    ),
    "protocol.messages.values": (
        "Attribute Check CheckKind Console Constraint Container Discovery Draw Execution "
        "Group HostPath Image Isolation Label Mount Network OperationState OperationStatus "
        "ProcessLimit PublishedPort Quantity Reservation ServicePort TaskDescription "
        "TaskReason TaskState TaskStatus Uri Variable Verdict Volume VolumeState "
        "SecretVariable TaskFile"
    ),
}
_MODULES = {name: module for module, names in EXPORTS.items() for name in names.split()}
__all__ = sorted(_MODULES)  # noqa: PLE0605 - type checkers read __init__.pyi


def __getattr__(name: str) -> object:
    if name not in _MODULES:
        raise AttributeError(f"module 'quorate' has no attribute {name!r}")
    value = globals()[name] = getattr(importlib.import_module(_MODULES[name]), name)
    return value


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})
