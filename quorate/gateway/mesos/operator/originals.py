"""Read the Mesos messages that are stored with frameworks, tasks and statuses.

A native client can store any bytes there. They are checked, so that one task cannot make the
listings of the whole cluster invalid.
"""

from dataclasses import replace
from functools import lru_cache

import msgspec

from master.core.acl.visibility import show_description
from master.core.records import Framework, Task
from protocol.messages.values import TaskDescription, TaskState, TaskStatus
from quorate.gateway.call import Json
from quorate.gateway.mesos.operator.listing import Listing
from quorate.gateway.mesos.translation.frameworks import write_framework_info
from quorate.gateway.mesos.translation.statuses import PARTITION_STATES, write_state
from quorate.gateway.mesos.translation.tasks import write_executor_info, write_task_info
from quorate.gateway.mesos.translation.values import unpack, write_labels
from quorate.gateway.mesos.wire import codec
from schedulers.sdk.http.errors import HttpError

# The fields that a Task message repeats from its TaskInfo, with their types.
DETAILS = {
    "labels": "Labels",
    "discovery": "DiscoveryInfo",
    "container": "ContainerInfo",
    "health_check": "HealthCheck",
    "kill_policy": "KillPolicy",
}
PUBLIC_DETAILS = ("labels", "discovery")  # The others can hold credentials.
STATES = {*(f"TASK_{each.name}" for each in TaskState), *PARTITION_STATES, "TASK_LOST"}
CACHED_BYTES_MAX = 2048

_raw_fields = msgspec.json.Decoder(dict[str, msgspec.Raw])


def framework_info_of(listing: Listing, framework: Framework) -> Json:
    roles = listing.roles_of(framework)
    if roles == framework.roles:
        info = _check(write_framework_info(framework.id, framework), "FrameworkInfo")
        if info is not None:
            return info
    return write_framework_info(framework.id, replace(framework, roles=roles, opaque=b""))


def executor_info_of(listing: Listing, executor: Task) -> Json:
    description = show_description(listing.rights, executor.role, executor.description)
    info = _check(write_executor_info(description, executor.framework_id), "ExecutorInfo")
    return info or write_executor_info(replace(description, opaque=b""), executor.framework_id)


def details_of(description: TaskDescription, *, has_secrets: bool) -> Json:
    """Return a task's labels, discovery information, container and policies."""
    if description.opaque and (details := _read_details(description.opaque)) is not None:
        names = DETAILS if has_secrets else PUBLIC_DETAILS
        return {name: details[name] for name in names if name in details}
    if not description.discovery.name and not description.container.image.name:
        return write_labels(description.labels) if description.labels else {}
    info = write_task_info(replace(description, opaque=b""), "")
    return {
        name: info[name] for name in (DETAILS if has_secrets else PUBLIC_DETAILS) if name in info
    }


def checked_status(status: TaskStatus) -> TaskStatus:
    """Return the status without the executor's Mesos fields if they are not valid."""
    if not status.opaque:
        return status
    fields = {"state": "TASK_RUNNING"} | unpack(status.opaque) | {"task_id": {"value": ""}}
    return status if _check(fields, "TaskStatus") == fields else replace(status, opaque=b"")


def state_of(status: TaskStatus) -> str:
    """Return the Mesos state, which is cheaper than checking the whole status."""
    state = write_state(status)
    is_valid = isinstance(state, str) and state in STATES
    return state if is_valid else write_state(replace(status, opaque=b""))


def _read_details(opaque: bytes) -> Json | None:
    try:
        fields = _raw_fields.decode(opaque)
    except (msgspec.MsgspecError, ValueError, RecursionError):
        return None
    if "task_id" not in fields:
        return None
    details = {}
    for name in fields.keys() & DETAILS:
        raw = bytes(fields[name])
        decode = _decode_cached if len(raw) <= CACHED_BYTES_MAX else _decode
        if (value := decode(raw, DETAILS[name])) is not None:
            details[name] = value
    return details


def _decode(raw: bytes, type_name: str) -> Json | None:
    try:
        return codec.decode(raw, codec.JSON, type_name)
    except HttpError:
        return None


_decode_cached = lru_cache(maxsize=4096)(_decode)  # The tasks of one application share values.


def _check(message: Json, type_name: str) -> Json | None:
    try:
        return codec.from_json(message, type_name)
    except HttpError:
        return None
