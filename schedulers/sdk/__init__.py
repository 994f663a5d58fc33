"""The SDK for highly available schedulers that declare which tasks should exist."""

from schedulers.field_error import FieldError
from schedulers.sdk.context import Term
from schedulers.sdk.instance import Home, Instance, Launch
from schedulers.sdk.instances import Instances, is_failure
from schedulers.sdk.replica import Replica, run_replica
from schedulers.sdk.replica_sets import ReplicaSet, ReplicaSets, Revision
from schedulers.sdk.resizer import Resizer
from schedulers.sdk.room import StoreFullError, UnstorableError, stored_size
from schedulers.sdk.scheduler import DeclarativeScheduler
from schedulers.sdk.specs import Backoff, InstanceSpec, PlacementRule, PortSpec, Record, VolumeSpec
from schedulers.sdk.store import LeadershipLostError, Store, Table
from schedulers.sdk.task_fields import File, Limits, SecretValue, TaskFields
from schedulers.sdk.template import TaskTemplate
from schedulers.sdk.timers import Timers
from schedulers.sdk.updates import UpdatePolicy

__all__ = [
    "Backoff",
    "DeclarativeScheduler",
    "FieldError",
    "File",
    "Home",
    "Instance",
    "InstanceSpec",
    "Instances",
    "Launch",
    "LeadershipLostError",
    "Limits",
    "PlacementRule",
    "PortSpec",
    "Record",
    "Replica",
    "ReplicaSet",
    "ReplicaSets",
    "Resizer",
    "Revision",
    "SecretValue",
    "Store",
    "StoreFullError",
    "Table",
    "TaskFields",
    "TaskTemplate",
    "Term",
    "Timers",
    "UnstorableError",
    "UpdatePolicy",
    "VolumeSpec",
    "is_failure",
    "run_replica",
    "stored_size",
]
