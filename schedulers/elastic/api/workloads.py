"""Elastic clusters as rows of the workload list."""

from collections.abc import Iterator
from functools import partial

from schedulers.elastic.api.views import view_cluster
from schedulers.elastic.cluster import Cluster
from schedulers.elastic.scheduler import ElasticScheduler
from schedulers.sdk.http.workloads import Entry
from schedulers.sdk.workloads import Workload, task_ids_of


def list_entries(scheduler: ElasticScheduler) -> Iterator[Entry]:
    """Yield the clusters, ordered by name."""
    for name in sorted(scheduler.clusters):
        cluster = scheduler.clusters[name]
        yield Entry("elastic", name, cluster.record.role, partial(_describe, cluster))


def _describe(cluster: Cluster, is_named: bool) -> Workload:
    """Count the head, the services and the nodes. The head's task comes first."""
    view, record = view_cluster(cluster), cluster.record
    fixed = [*filter(None, [cluster.head]), *cluster.services()]
    nodes = filter(None, map(cluster.nodes.instance_of, cluster.nodes))
    parts = [*filter(None, [view["head"]]), *view["services"], *view["nodes"]]
    reasons = [*(each["message"] for each in parts), *view["problems"]]
    running_nodes = sum(each["state"] == "running" for each in view["nodes"])
    return Workload(
        kind="elastic",
        name=cluster.name,
        role=record.role,
        state=view["state"],
        running=sum(each.is_available for each in fixed) + running_nodes,
        wanted=len(fixed) + len(cluster.nodes.staying()),
        restarts=sum(each.failures for each in fixed) + record.failures,
        reason=next(filter(None, reasons), ""),
        task_ids=(*task_ids_of(fixed), *task_ids_of(nodes)) if is_named else (),
        failed_task_id=record.failure.task_id if record.failure else "",
    )
