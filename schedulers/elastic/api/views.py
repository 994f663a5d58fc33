"""The JSON form of clusters and nodes."""

from typing import Any

import msgspec

from protocol.support.text import count_of
from schedulers.elastic.cluster import Cluster, endpoint_of
from schedulers.elastic.records import NodeRecord
from schedulers.elastic.sizes import Size
from schedulers.sdk import Instance
from schedulers.sdk.http import Caller
from schedulers.sdk.http.redaction import HIDDEN, redact

NO_ROOM = (
    "no node is added, because the scheduler's storage is full for this role; "
    "remove clusters or nodes that are not needed"
)

Json = dict[str, Any]


def view_cluster(cluster: Cluster) -> Json:
    """Return a cluster's state, its nodes, and the reasons why something is not running."""
    record, head, observed = cluster.record, cluster.head, cluster.observed
    cluster.find_head()
    failure = record.failure
    reports = observed.reports
    joined = [name for name in cluster.nodes if name in reports and cluster.nodes.launch_of(name)]
    shortage = [NO_ROOM] if cluster.lacks_room else []
    return {
        "name": cluster.name,
        "kind": record.definition.kind,
        "role": record.role,
        "state": _cluster_state(cluster),
        "addresses": dict(cluster.adapter.addresses()) if cluster.is_ready else {},
        "capacity": _view_size(sum(map(cluster.capacity_of, joined), Size())),
        "used": _view_size(sum((reports[name].used for name in joined), Size())),
        "pending": [
            _view_size(each.size) | {"count": each.count, "profile": each.profile}
            for each in observed.pending
        ],
        "head": head and _view_instance(cluster, head),
        "services": [_view_instance(cluster, each) for each in cluster.services()],
        "nodes": [_view_node(cluster, each) for each in cluster.nodes.values()],
        "problems": [*sorted(set(cluster.errors.values())), *cluster.misfits(), *shortage],
        "failure": failure and {"taskId": failure.task_id, "message": failure.message},
    }


def view_definition(cluster: Cluster, caller: Caller) -> Json:
    """Return the definition without its token, and with secrets only for those who may run it."""
    definition: Json = msgspec.to_builtins(cluster.record.definition)
    settings = definition["settings"]
    if not caller.sees_values(cluster.record.role):
        return dict(redact(definition)) | {"settings": dict.fromkeys(settings, HIDDEN)}
    return definition | {"settings": settings | ({"token": HIDDEN} if "token" in settings else {})}


def node_state(cluster: Cluster, node: NodeRecord) -> str:
    """Return `pending`, `starting`, `running`, `draining` or `stopping`."""
    if not node.stays:
        return "draining" if node.phase == "draining" else "stopping"
    if cluster.nodes.launch_of(node.name) is None:
        return "pending"
    return "running" if node.name in cluster.observed.reports else "starting"


def _cluster_state(cluster: Cluster) -> str:
    if cluster.record.is_removed:
        return "removing"
    if cluster.is_ready and cluster.observed.is_current:
        return "running"
    if cluster.head and cluster.head.failures and not cluster.is_ready:
        return "failing"
    return "unreachable" if "" in cluster.errors else "starting"


def _view_size(size: Size) -> Json:
    return {"cpus": size.cpus, "mem": size.mem_mib}


def _view_instance(cluster: Cluster, instance: Instance) -> Json:
    launch, endpoint = instance.launch, endpoint_of(instance.launch)
    return {
        "name": instance.name,
        "taskId": launch.task_ids[0] if launch else "",
        "host": endpoint.host if endpoint else "",
        "ports": endpoint.ports if endpoint else {},
        "isReady": instance.is_available,
        "message": cluster.scheduler.instances.why_pending(instance.name),
    }


def _view_node(cluster: Cluster, node: NodeRecord) -> Json:
    launch, report = cluster.nodes.launch_of(node.name), cluster.observed.reports.get(node.name)
    return {
        "name": node.name,
        "profile": node.profile,
        "state": node_state(cluster, node),
        "isManual": node.is_manual,
        "taskId": launch.task_ids[0] if launch else "",
        "agentId": launch.agent_id if launch else "",
        "hostname": launch.hostname if launch else "",
        "capacity": _view_size(cluster.capacity_of(node.name)),
        "used": _view_size(report.used if report else Size()),
        "containers": report.containers if report else 0,
        "masters": report.masters if report else 0,
        "critical": report.critical if report else 0,
        "message": _node_message(cluster, node),
    }


def _node_message(cluster: Cluster, node: NodeRecord) -> str:
    scheduler, name = cluster.scheduler, node.name
    if not node.stays:
        return ""
    if cluster.nodes.launch_of(name) is not None:
        if name in cluster.urgent:
            return f"shrinking to {cluster.targets[name]} for a service"
        if name in cluster.targets:
            reason = scheduler.resizer.why_pending(name)
            return f"resizing to {cluster.targets[name]}{reason and f': {reason}'}"
        is_short = not cluster.capacity_of(name).contains(node.size)
        return f"below its size of {node.size}" if is_short else ""
    if name in scheduler.instances:
        return scheduler.instances.why_pending(name)
    if (left_s := cluster.record.not_before - scheduler.now()) > 0:
        return (
            f"backing off for {left_s:.0f} s after {count_of(cluster.record.failures, 'failure')}"
        )
    return "" if cluster.observed.is_current else "waiting for the head or the server"
