"""Find the cluster of a request, and check the caller's permissions in its role."""

from protocol.messages.operator import Permission
from protocol.model.access import os_user_of
from schedulers.elastic.adapters.adapter import Program
from schedulers.elastic.cluster import Cluster
from schedulers.elastic.records import ClusterRecord
from schedulers.elastic.scheduler import ElasticScheduler
from schedulers.elastic.sizes import Size
from schedulers.elastic.specs import template_of
from schedulers.sdk.http import Caller, HttpError, Request


def visible_clusters(scheduler: ElasticScheduler, request: Request) -> list[Cluster]:
    """Return the clusters that the caller may view, ordered by name."""
    caller: Caller = request.state.caller
    clusters = [scheduler.clusters[name] for name in sorted(scheduler.clusters)]
    caller.prepare(Permission("view", each.record.role) for each in clusters)
    return [each for each in clusters if caller.may("view", each.record.role)]


def find_cluster(scheduler: ElasticScheduler, request: Request) -> Cluster:
    """Return the cluster that the path or `?cluster=` names, or else the only suitable one.

    Raises: HttpError.
    """
    clusters = visible_clusters(scheduler, request)
    name = request.path_params.get("name", request.query_params.get("cluster"))
    names = ", ".join(each.name for each in clusters)
    remedy = f"the clusters are {names}" if names else "create one with `quorate elastic create`"
    if name is None:
        found = [each for each in clusters if each.record.definition.kind == "yarn"] or clusters
        if len(found) > 1:
            raise HttpError(400, f"add ?cluster=NAME to the URL; {remedy}")
    else:
        found = [each for each in clusters if each.name == name]
    if not found:
        raise HttpError(404, f"there is no cluster{'' if name is None else f' {name!r}'}; {remedy}")
    return found[0]


def require(request: Request, action: str, record: ClusterRecord) -> None:
    """Raises: HttpError unless the caller may perform the action on the cluster."""
    task = template_of(record.definition, "", Program((), Size())).describe()
    user = os_user_of(task.container, task.user) if action == "run" else ""
    request.state.caller.require([Permission(action, record.role, user)], record.definition.name)


def cluster_to_change(scheduler: ElasticScheduler, request: Request, action: str) -> Cluster:
    """Return the request's cluster. Raises: HttpError unless the caller can change it."""
    cluster = find_cluster(scheduler, request)
    require(request, action, cluster.record)
    if cluster.record.is_removed:
        raise HttpError(409, f"the cluster {cluster.name} is being removed")
    return cluster


def audit(request: Request, action: str, cluster: Cluster, text: str) -> None:
    """Note a change of the cluster for the audit trail."""
    request.state.caller.audit(action, cluster.record.role, f"{cluster.name}: {text}")
