"""The SDK for highly available schedulers that declare which tasks should exist."""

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
from schedulers.sdk.timers import Timers
from schedulers.sdk.updates import UpdatePolicy

__all__ = [
    "Backoff",
    "DeclarativeScheduler",
    "Home",
    "Instance",
    "InstanceSpec",
    "Instances",
    "Launch",
    "LeadershipLostError",
    "PlacementRule",
    "PortSpec",
    "Record",
    "Replica",
    "ReplicaSet",
    "ReplicaSets",
    "Resizer",
    "Revision",
    "Store",
    "StoreFullError",
    "Table",
    "Term",
    "Timers",
    "UnstorableError",
    "UpdatePolicy",
    "VolumeSpec",
    "is_failure",
    "run_replica",
    "stored_size",
]
