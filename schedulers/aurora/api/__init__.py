"""The routes of the Aurora scheduler's JSON API."""

from schedulers.aurora.api import discovery, jobs, updates, workloads
from schedulers.aurora.scheduler import AuroraScheduler
from schedulers.sdk.http import Route
from schedulers.sdk.http.workloads import workloads_route

JOB = "/v1/jobs/{cluster}/{role}/{environment}/{name}"

ROUTES: list[Route[AuroraScheduler]] = [
    Route(method, path, handler, checks_access=True)
    for method, path, handler in (
        ("GET", "/v1/jobs", jobs.list_jobs),
        ("POST", "/v1/jobs", jobs.create_job),
        ("GET", JOB, jobs.get_job),
        ("POST", f"{JOB}/kill", jobs.kill_instances),
        ("POST", "/v1/cron", jobs.schedule_job),
        ("DELETE", f"{JOB}/cron", jobs.deschedule_job),
        ("POST", f"{JOB}/cron/start", jobs.start_run),
        ("POST", "/v1/updates", updates.start_update),
        ("POST", f"{JOB}/restart", updates.restart_instances),
        ("GET", f"{JOB}/updates", updates.list_updates),
        ("POST", f"{JOB}/updates/{{action}}", updates.control_update),
        ("GET", "/v2/quorate/discovery", discovery.list_endpoints),
    )
]
ROUTES.append(workloads_route(workloads.list_entries))
