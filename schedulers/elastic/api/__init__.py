"""The routes of Myriad's REST API, and those that manage several clusters."""

from schedulers.elastic.api import clusters, myriad, workloads
from schedulers.elastic.scheduler import ElasticScheduler
from schedulers.sdk.http import Route
from schedulers.sdk.http.workloads import workloads_route

ROUTES: list[Route[ElasticScheduler]] = [
    Route(method, path, handler, checks_access=True)
    for method, path, handler in (
        ("GET", "/v1/clusters", clusters.list_clusters),
        ("POST", "/v1/clusters", clusters.create_cluster),
        ("POST", "/v1/plan", clusters.plan_cluster),
        ("GET", "/v1/clusters/{name}", clusters.get_cluster),
        ("DELETE", "/v1/clusters/{name}", clusters.remove_cluster),
        ("GET", "/v1/clusters/{name}/files", clusters.get_client_files),
        ("PUT", "/v1/clusters/{name}/nodes/{node}", clusters.resize_node),
        ("PUT", "/api/cluster/flexup", myriad.flex_up),
        ("PUT", "/api/cluster/flexdown", myriad.flex_down),
        ("PUT", "/api/cluster/flexupservice", myriad.flex_service_up),
        ("PUT", "/api/cluster/flexdownservice", myriad.flex_service_down),
        ("GET", "/api/config", myriad.get_config),
        ("GET", "/api/state", myriad.get_state),
        *(
            (method, f"/api/framework/shutdown{suffix}", myriad.shut_down)
            for method in ("GET", "POST")
            for suffix in ("", "/framework")
        ),
    )
]
ROUTES.append(workloads_route(workloads.list_entries))
