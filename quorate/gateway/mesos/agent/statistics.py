"""The usage of containers and the agent's metrics, under the names that Mesos gives them."""

import os
import time

import psutil

from protocol.messages.operator import AgentSummary, SummarizeAgent
from protocol.messages.values import ContainerUsage, TaskState
from protocol.resources import AMOUNT_MAX, parse_resources
from quorate.gateway.mesos.agent.call import AgentCall
from quorate.gateway.mesos.agent.inventory import Executor, list_executors, read_usage
from quorate.gateway.mesos.agent.messages import write_latest_status
from quorate.gateway.mesos.agent.session_table import write_path
from quorate.gateway.mesos.legacy.resources import flatten
from quorate.gateway.mesos.translation.values import SECOND_NS, write_id
from quorate.gateway.mesos.wire.codec import Message

# The fields of ResourceStatistics that are copied from a sample, with the sample's fields.
COUNTS = {
    "cpus_nr_periods": "periods",
    "cpus_nr_throttled": "throttled_periods",
    "mem_total_bytes": "memory_bytes",
    "mem_rss_bytes": "memory_rss_bytes",
    "mem_anon_bytes": "memory_rss_bytes",
    "mem_cache_bytes": "memory_cache_bytes",
    "mem_file_bytes": "memory_cache_bytes",
    "disk_used_bytes": "disk_bytes",
    "processes": "processes",
    "threads": "pids",
}
NETWORK_COUNTS = {
    "net_rx_bytes": "received_bytes",
    "net_rx_packets": "received_packets",
    "net_rx_errors": "receive_errors",
    "net_rx_dropped": "receive_drops",
    "net_tx_bytes": "sent_bytes",
    "net_tx_packets": "sent_packets",
    "net_tx_errors": "send_errors",
    "net_tx_dropped": "send_drops",
}
METRIC_RESOURCES = ("cpus", "mem", "disk", "gpus")
METRIC_STATES = ("staging", "starting", "running", "killing", "finished", "failed", "killed")


async def show_statistics(call: AgentCall) -> list[Message]:
    """A container is listed once it has a sample, because clients need `statistics`."""
    return [_identify(each) | {"statistics": used} for each, used in await _measure(call) if used]


async def show_containers(call: AgentCall) -> list[Message]:
    wanted = call.request.query_params.get("container_id")
    return [
        _identify(each)
        | {"container_id": each.container_id, "status": _status_of(each)}
        | ({"statistics": used} if used else {})
        for each, used in await _measure(call)
        if wanted in (None, each.container_id)
    ]


async def get_containers(call: AgentCall, message: Message) -> Message:
    measured = await _measure(call)
    containers = [
        {
            "framework_id": write_id(each.view.status.framework_id),
            "executor_id": write_id(each.id),
            "executor_name": each.name,
            "container_id": write_id(each.container_id),
            "container_status": _status_of(each),
            "resource_statistics": used,
        }
        for each, used in measured
    ]
    if message.get("get_containers", {}).get("show_nested"):
        paths = call.gateway.sessions.running_paths(call.principal)
        containers += [{"container_id": write_path(each)} for each in paths]
    return {"containers": containers or None}


async def take_snapshot(call: AgentCall) -> dict[str, float]:
    """Return the metrics of `/metrics/snapshot`. The agent's own state supplies them."""
    summary = await call.ask_agent(SummarizeAgent(), AgentSummary)
    counts = {each.state: each.count for each in summary.tasks}
    metrics: dict[str, float] = {
        "registered": summary.is_registered,
        "uptime_secs": (time.time_ns() - call.gateway.started_ns) / SECOND_NS,
        "frameworks_active": summary.frameworks,
        "executors_running": summary.containers,
        "tasks_gone": counts.get(TaskState.GONE, 0),
        "tasks_lost": counts.get(TaskState.DROPPED, 0),
    }
    metrics |= {f"tasks_{name}": counts.get(TaskState[name.upper()], 0) for name in METRIC_STATES}
    total = flatten(parse_resources(call.gateway.config.resources))
    used, borrowed = flatten(summary.allocated), flatten(summary.borrowed)
    for name in METRIC_RESOURCES:
        metrics |= {
            f"{name}_total": total[name],
            f"{name}_used": used[name],
            f"{name}_percent": used[name] / total[name] if total[name] else 0,  # From 0 to 1.
            f"{name}_revocable_used": borrowed[name],
        }
    named = {f"slave/{name}": value for name, value in metrics.items()} | _host_metrics()
    return {name: float(value) for name, value in sorted(named.items())}


async def _measure(call: AgentCall) -> list[tuple[Executor, Message | None]]:
    executors, samples = await list_executors(call, is_all=False), await read_usage(call)
    return [
        (each, _write_statistics(each, sample) if sample else None)
        for each in executors
        for sample in [samples.get(each.view.status.launch)]
    ]


def _write_statistics(executor: Executor, sample: ContainerUsage) -> Message:
    allocated = executor.resources.scalars
    statistics = {
        "timestamp": sample.stamp_ns / SECOND_NS,
        "cpus_user_time_secs": sample.user_ns / SECOND_NS,
        "cpus_system_time_secs": sample.system_ns / SECOND_NS,
        "cpus_throttled_time_secs": sample.throttled_ns / SECOND_NS,
        "cpus_soft_limit": allocated.get("cpus", 0) / 1000,
        "cpus_limit": _limit_of(executor, "cpus") / 1000,
        "mem_soft_limit_bytes": allocated.get("mem", 0),
        "mem_limit_bytes": _limit_of(executor, "mem"),
        "disk_limit_bytes": allocated.get("disk", 0),
    }
    has_network = sample.received_packets or sample.sent_packets  # The host's is not measured.
    fields = COUNTS | NETWORK_COUNTS if has_network else COUNTS
    return statistics | {name: getattr(sample, field) for name, field in fields.items()}


def _limit_of(executor: Executor, name: str) -> int:
    """Return a container's limit, or its allocation if the resource is unlimited."""
    limit = sum(
        max(each.limits.scalars.get(name, 0), each.resources.scalars.get(name, 0))
        for each in executor.members
    )
    return limit if limit < AMOUNT_MAX else executor.resources.scalars.get(name, 0)


def _identify(executor: Executor) -> Message:
    return {
        "framework_id": executor.view.status.framework_id,
        "executor_id": executor.id,
        "executor_name": executor.name,
        "source": executor.source,
    }


def _status_of(executor: Executor) -> Message:
    identity = {"container_id": write_id(executor.container_id)}
    status: Message = write_latest_status(executor, executor.view).get("container_status", identity)
    return status


def _host_metrics() -> dict[str, float]:
    memory = psutil.virtual_memory()
    loads = zip((1, 5, 15), os.getloadavg(), strict=True)
    return {
        "system/cpus_total": os.cpu_count() or 1,
        "system/mem_total_bytes": memory.total,
        "system/mem_free_bytes": memory.free,
    } | {f"system/load_{minutes}min": load for minutes, load in loads}
