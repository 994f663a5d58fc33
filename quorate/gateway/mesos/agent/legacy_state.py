"""`GET /state` on an agent."""

from collections.abc import Iterable

from protocol.messages.operator import ReservationView, TaskView
from protocol.resources import EMPTY, Resources, parse_resources, sum_resources
from quorate.gateway.mesos.agent import daemon
from quorate.gateway.mesos.agent.call import AgentCall
from quorate.gateway.mesos.agent.inventory import Executor, Framework, list_frameworks
from quorate.gateway.mesos.agent.messages import list_of, write_task
from quorate.gateway.mesos.legacy.resources import flatten
from quorate.gateway.mesos.operator.messages import AGENT_CAPABILITIES
from quorate.gateway.mesos.translation.agents import AGENT_PROCESS, split_address
from quorate.gateway.mesos.translation.values import SECOND_NS, read_id
from quorate.gateway.mesos.version import VERSION_INFO
from quorate.gateway.mesos.wire.codec import Message

STATUS_FIELDS = ("state", "timestamp", "container_status", "healthy", "labels")
TASK_LISTS = {
    "launched_tasks": "tasks",
    "queued_tasks": "queued_tasks",
    "completed_tasks": "completed_tasks",
}


async def show_state(call: AgentCall) -> Message:
    gateway = call.gateway
    frameworks, reservations = await list_frameworks(call), await daemon.list_reservations(call)
    info = daemon.write_info(call, reservations)
    return {
        **VERSION_INFO,
        "start_time": gateway.started_ns / SECOND_NS,
        "id": gateway.agent_id,
        "pid": f"{AGENT_PROCESS}@{gateway.address}",
        "hostname": info["hostname"],
        "capabilities": AGENT_CAPABILITIES,
        **_resources(call, info, frameworks, reservations),
        "attributes": {
            each["name"]: each[each["type"].lower()]["value"] for each in info.get("attributes", ())
        },
        "master_hostname": split_address(gateway.config.masters[0])[0],
        "flags": daemon.flags_of(call),
        "resource_providers": [],
        "frameworks": [_framework(call, each) for each in frameworks if not each.is_completed],
        "completed_frameworks": [
            _framework(call, each) for each in frameworks if each.is_completed
        ],
    }


def _resources(
    call: AgentCall, info: Message, frameworks: list[Framework], reservations: list[ReservationView]
) -> Message:
    total = parse_resources(call.gateway.config.resources)
    reserved = sum_resources(each.reservation.resources for each in reservations)
    used = sum_resources(
        member.resources
        for framework in frameworks
        for executor in framework.executors
        for member in executor.members
        if not executor.is_ended and not member.is_revocable
    )
    used_reserved = sum_resources(each.allocated for each in reservations)
    full: dict[str, list[Message]] = {}
    for resource in info.get("resources", ()):
        full.setdefault(resource["role"], []).append(resource)
    return {
        "resources": flatten(total),
        "unreserved_resources": flatten(total - (total & reserved)),
        "unreserved_resources_allocated": flatten(used - (used & used_reserved)),
        "unreserved_resources_full": full.pop("*", []),
        "reserved_resources": _by_role(
            (each.reservation.role, each.reservation.resources) for each in reservations
        ),
        "reserved_resources_allocated": _by_role(
            (each.reservation.role, each.allocated) for each in reservations
        ),
        "reserved_resources_full": full,
    }


def _by_role(parts: Iterable[tuple[str, Resources]]) -> Message:
    totals: dict[str, Resources] = {}
    for role, resources in parts:
        totals[role] = totals.get(role, EMPTY) + resources
    return {role: flatten(each) for role, each in totals.items()}


def _framework(call: AgentCall, framework: Framework) -> Message:
    info = framework.info
    is_multi_role = {"type": "MULTI_ROLE"} in info.get("capabilities", ())
    return {
        "id": framework.id,
        "name": info["name"],
        "user": info["user"],
        "hostname": info.get("hostname", ""),
        "failover_timeout": info.get("failover_timeout", 0.0),
        "checkpoint": info.get("checkpoint", False),
        **({"roles": info.get("roles", [])} if is_multi_role else {"role": info.get("role", "*")}),
        **({"principal": info["principal"]} if "principal" in info else {}),
        "executors": [_executor(call, each) for each in framework.executors if not each.is_ended],
        "completed_executors": [
            _executor(call, each) for each in framework.executors if each.is_ended
        ],
    }


def _executor(call: AgentCall, executor: Executor) -> Message:
    status, info = executor.view.status, executor.info()
    directory = call.gateway.paths.sandbox(status.framework_id, status.task_id, status.launch)
    record: Message = {
        "id": executor.id,
        "name": executor.name,
        "source": executor.source,
        "container": executor.container_id,
        "directory": str(directory),
        "resources": flatten(executor.resources),
        "role": executor.view.role,
        **{name: info[name] for name in ("type", "labels") if name in info},
        **{name: [] for name in TASK_LISTS.values()},
    }
    for task in executor.tasks:
        record[TASK_LISTS[list_of(task)]].append(_task(executor, task))
    return _unwrap_labels(record)


def _task(executor: Executor, task: TaskView) -> Message:
    message = write_task(executor, task)
    record = message | {
        "id": read_id(message, "task_id"),
        "framework_id": task.status.framework_id,
        "executor_id": read_id(message, "executor_id"),
        "slave_id": task.status.agent_id,
        "resources": flatten(task.description.resources),
        "role": task.role,
        "statuses": [
            _unwrap_labels({name: status[name] for name in STATUS_FIELDS if name in status})
            for status in message.get("statuses", ())
        ],
    }
    del record["task_id"], record["agent_id"]
    return _unwrap_labels(record)


def _unwrap_labels(record: Message) -> Message:
    """The legacy endpoints give labels as a bare list."""
    return record | {"labels": record["labels"].get("labels", [])} if "labels" in record else record
