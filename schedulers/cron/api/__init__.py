"""The routes of Chronos' REST API, and a few additional ones for the command line."""

from schedulers.cron.api import changes, queries, workloads
from schedulers.cron.scheduler import CronScheduler
from schedulers.sdk.http import LocalRoute, Route
from schedulers.sdk.http.workloads import workloads_route

_SCHEDULER: list[Route[CronScheduler]] = [
    Route("GET", "/jobs", queries.list_jobs),
    Route("GET", "/jobs/summary", queries.summarize_jobs),
    Route("GET", "/jobs/search", queries.search_jobs),
    Route("GET", "/job/{name}", queries.get_job),
    Route("GET", "/job/stat/{name}", queries.get_job_statistics),
    Route("GET", "/status/{name}", queries.get_status),
    Route("GET", "/runs/{name}", queries.list_runs),
    Route("GET", "/stats/{statistic}", queries.rank_jobs),
    Route("GET", "/graph/csv", queries.graph_csv),
    Route("GET", "/graph/dot", queries.graph_dot),
    Route("GET", "/leader", queries.get_leader),
    Route("POST", "/iso8601", changes.put_scheduled_job),
    Route("PUT", "/iso8601", changes.put_scheduled_job),
    Route("POST", "/dependency", changes.put_dependent_job),
    Route("PUT", "/dependency", changes.put_dependent_job),
    Route("POST", "/jobs", changes.apply_jobs),
    Route("POST", "/plan", changes.plan_jobs),
    Route("POST", "/pause/{name}", changes.pause_job),
    Route("POST", "/resume/{name}", changes.resume_job),
    Route("PUT", "/job/{name}", changes.run_job),
    Route("POST", "/runs/{name}", changes.create_run),
    Route("PUT", "/job/success/{name}", changes.mark_succeeded),
    Route("POST", "/job/{name}/task/{task}/progress", changes.report_progress),
    Route("DELETE", "/task/kill/{name}", changes.kill_runs),
    Route("DELETE", "/job/{name}", changes.remove_job),
    Route("DELETE", "/jobs", changes.remove_all_jobs),
]

ROUTES: list[Route[CronScheduler] | LocalRoute[CronScheduler]] = [
    *(
        Route(each.method, prefix + each.path, each.handler, checks_access=True)
        for prefix in ("/v1/scheduler", "/scheduler")  # Chronos 2 has no version in its paths.
        for each in _SCHEDULER
    ),
    Route("GET", "/leader", queries.get_leader, checks_access=True),
    Route("GET", "/metrics", queries.get_metrics),
    LocalRoute("GET", "/isMaster", queries.is_leader, checks_access=True),
    LocalRoute("GET", "/v1/scheduler/isMaster", queries.is_leader, checks_access=True),
]
ROUTES.append(workloads_route(workloads.list_entries))
