"""The routes of the batch scheduler's HTTP API."""

from schedulers.batch.api import changes, queries, workloads
from schedulers.batch.scheduler import BatchScheduler
from schedulers.sdk.http import Route
from schedulers.sdk.http.workloads import workloads_route

ROUTES: list[Route[BatchScheduler]] = [
    Route(method, path, handler, checks_access=True)
    for method, path, handler in (
        ("POST", "/v1/jobs", changes.submit),
        ("POST", "/v1/plan", changes.plan),
        ("GET", "/v1/jobs", queries.list_jobs),
        ("GET", "/v1/jobs/{id}", queries.get_job),
        ("POST", "/v1/cancel", changes.cancel),
        ("GET", "/v1/users", queries.list_users),
        ("PUT", "/v1/weight", changes.set_weight),
    )
]
ROUTES.append(workloads_route(workloads.list_entries))
