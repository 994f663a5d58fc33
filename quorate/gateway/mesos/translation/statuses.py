"""Translate task statuses, and the uuids with which Mesos clients acknowledge them."""

import struct

from protocol.messages.values import TaskReason, TaskState, TaskStatus, Verdict
from quorate.gateway.mesos.translation.ids import decode_id
from quorate.gateway.mesos.translation.values import (
    SECOND_NS,
    Message,
    unpack,
    write_bytes,
    write_id,
    write_labels,
)

_UUID = struct.Struct(">QQ")  # The launch number and the sequence number.
# Frameworks without the capability PARTITION_AWARE see these states as TASK_LOST.
PARTITION_STATES = frozenset(
    ("TASK_DROPPED", "TASK_UNREACHABLE", "TASK_GONE", "TASK_GONE_BY_OPERATOR", "TASK_UNKNOWN")
)
# The fields of a status that an executor may set, besides its data and labels.
EXECUTOR_FIELDS = (
    *("state", "source", "reason", "message", "healthy", "timestamp"),
    *("check_status", "limitation"),
)
MASTER, AGENT, EXECUTOR = "SOURCE_MASTER", "SOURCE_AGENT", "SOURCE_EXECUTOR"
# The source and the Mesos reason. Any other native reason is from the executor and has no reason.
CAUSES = {
    TaskReason.FRAMEWORK_REMOVED: (MASTER, "REASON_FRAMEWORK_REMOVED"),
    TaskReason.MEMORY_LIMIT: (AGENT, "REASON_CONTAINER_LIMITATION_MEMORY"),
    TaskReason.DISK_LIMIT: (AGENT, "REASON_CONTAINER_LIMITATION_DISK"),
    TaskReason.LAUNCH_FAILED: (AGENT, "REASON_CONTAINER_LAUNCH_FAILED"),
    TaskReason.FETCH_FAILED: (AGENT, "REASON_CONTAINER_LAUNCH_FAILED"),
    TaskReason.INVALID_TASK: (AGENT, "REASON_TASK_INVALID"),
    TaskReason.AGENT_UNREACHABLE: (MASTER, "REASON_AGENT_REMOVED"),
    TaskReason.AGENT_RETURNED: (MASTER, "REASON_AGENT_REREGISTERED"),
    TaskReason.AGENT_FORGOT: (AGENT, "REASON_TASK_UNKNOWN"),
    TaskReason.RECONCILIATION: (MASTER, "REASON_RECONCILIATION"),
    TaskReason.AGENT_RESTARTED: (AGENT, "REASON_AGENT_RESTARTED"),
    TaskReason.SUPERVISOR_LOST: (AGENT, "REASON_EXECUTOR_TERMINATED"),
    TaskReason.AGENT_REMOVED: (MASTER, "REASON_AGENT_REMOVED"),
    TaskReason.AGENT_DRAINING: (AGENT, "REASON_AGENT_DRAINING"),
    TaskReason.AGENT_GONE: (MASTER, "REASON_AGENT_REMOVED_BY_OPERATOR"),
    TaskReason.COMPLETION_TIME: (EXECUTOR, "REASON_MAX_COMPLETION_TIME_REACHED"),
    TaskReason.PREEMPTED: (AGENT, "REASON_CONTAINER_PREEMPTED"),
    TaskReason.REVOKED: (AGENT, "REASON_CONTAINER_PREEMPTED"),
    TaskReason.CHECKED: (EXECUTOR, "REASON_TASK_HEALTH_CHECK_STATUS_UPDATED"),
    TaskReason.EXECUTOR_ENDED: (AGENT, "REASON_EXECUTOR_TERMINATED"),
    TaskReason.EXECUTOR_SILENT: (AGENT, "REASON_EXECUTOR_REGISTRATION_TIMEOUT"),
    TaskReason.CUT_OFF: (AGENT, "REASON_AGENT_DISCONNECTED"),
}


def write_uuid(status: TaskStatus) -> str:
    return write_bytes(_UUID.pack(status.launch, status.sequence))


def read_uuid(uuid: bytes) -> tuple[int, int]:
    """Return the launch number and the sequence number. Raises: ValueError."""
    if len(uuid) != _UUID.size:
        raise ValueError(f"the uuid has {len(uuid)} bytes; expected {_UUID.size}")
    launch, sequence = _UUID.unpack(uuid)
    return launch, sequence


def container_id_of(launch: int) -> str:
    """Return the Mesos container id of the container of this launch."""
    return f"launch-{launch}"


def write_state(status: TaskStatus, *, is_partition_aware: bool = True) -> str:
    state = f"TASK_{status.state.name}"
    if status.state is TaskState.GONE and status.reason is TaskReason.AGENT_GONE:
        state = "TASK_GONE_BY_OPERATOR"
    elif status.reason is TaskReason.COMPLETION_TIME and status.state is TaskState.KILLED:
        state = "TASK_FAILED"
    elif status.opaque:
        state = _read_executor_fields(status).get("state", state)
    return state if is_partition_aware or state not in PARTITION_STATES else "TASK_LOST"


def write_status(
    status: TaskStatus,
    task_id: str = "",
    executor_id: str = "",
    agent_ip: str = "",
    container_launch: int = 0,
    *,
    is_partition_aware: bool = True,
) -> Message:
    """Return a TaskStatus, which has a uuid if the status needs an acknowledgement.

    `task_id` defaults to the decoded native id. `container_launch` is the launch number of the
    task's custom executor, if it has one.
    """
    source, reason = CAUSES.get(status.reason, (EXECUTOR, ""))
    message: Message = {
        "task_id": write_id(task_id or decode_id(status.task_id)),
        "source": source,
        "timestamp": status.stamp_ns / SECOND_NS,
        **write_labels(status.labels),
    }
    if reason:
        message["reason"] = reason
    if status.agent_id:
        message["agent_id"] = write_id(status.agent_id)
    if executor_id:
        message["executor_id"] = write_id(executor_id)
    if status.message:
        message["message"] = status.message
    if status.data and status.reason is not TaskReason.RECONCILIATION:
        message["data"] = write_bytes(status.data)
    if status.health is not Verdict.UNKNOWN:
        message["healthy"] = status.health is Verdict.PASSING
    if status.state is TaskState.UNREACHABLE:
        message["unreachable_time"] = {"nanoseconds": status.stamp_ns}
    if status.launch and status.state is not TaskState.STAGING:
        message["container_status"] = _write_container(status, agent_ip, container_launch)
    if status.opaque:
        message |= _read_executor_fields(status)
    if status.sequence:
        message["uuid"] = write_uuid(status)
    message["state"] = write_state(status, is_partition_aware=is_partition_aware)
    return message


def write_wait_status(status: TaskStatus) -> int:
    """Return a process's exit status in the encoding of wait(2)."""
    return status.signal or (status.exit_code & 0xFF) << 8


def _write_container(status: TaskStatus, agent_ip: str, container_launch: int) -> Message:
    container_id = container_id_of(container_launch or status.launch)
    container: Message = {"container_id": write_id(container_id)}
    if status.pid:
        container["executor_pid"] = status.pid
    if agent_ip:
        address = {"protocol": "IPv6" if ":" in agent_ip else "IPv4", "ip_address": agent_ip}
        container["network_infos"] = [{"ip_addresses": [address]}]
    return container


def _read_executor_fields(status: TaskStatus) -> Message:
    """Return the executor's fields, unless a daemon has made this status from an earlier one."""
    source = CAUSES.get(status.reason, (EXECUTOR,))[0]
    fields = unpack(status.opaque)
    if status.reason is TaskReason.RECONCILIATION:
        names: tuple[str, ...] = ("healthy", "check_status")
        names += () if status.state in (TaskState.UNREACHABLE, TaskState.GONE) else ("state",)
    else:
        names = EXECUTOR_FIELDS if source == EXECUTOR else ()
    return {name: fields[name] for name in names if name in fields}
