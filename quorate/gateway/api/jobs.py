"""Show, start and kill the jobs of a cron scheduler."""

import asyncio

import msgspec

from quorate.gateway.api.schedulers import ask_scheduler, path_of, permissions_in
from quorate.gateway.call import Call, Json
from schedulers.sdk.http.bodies import read_json

API = "/v1/scheduler"
GRAPH_JOBS_MAX = 60  # A larger graph is not readable.


class JobName(msgspec.Struct, forbid_unknown_fields=True):
    scheduler: str
    name: str


async def list_jobs(call: Call) -> Json:
    """Return a page of the matching jobs, and the jobs that dependencies connect them to."""
    listed = await ask_scheduler(call, call.required("scheduler"), "GET", f"{API}/jobs/summary")
    jobs, matches = {job["name"]: job for job in listed["jobs"]}, call.searcher()
    found = [name for name in jobs if matches(name)]
    connected = find_connected(jobs, found)
    return {
        "jobs": call.page(found, jobs.get),
        "graph": [jobs[name] for name in connected[:GRAPH_JOBS_MAX]],
        "is_graph_cut": len(connected) > GRAPH_JOBS_MAX,
    }


def find_connected(jobs: dict[str, Json], names: list[str]) -> list[str]:
    """Return the jobs with a dependency that are connected to `names`, nearest first."""
    neighbors: dict[str, list[str]] = {}
    for name, job in jobs.items():
        for parent in filter(jobs.__contains__, job["parents"]):
            neighbors.setdefault(name, []).append(parent)
            neighbors.setdefault(parent, []).append(name)
    found: dict[str, None] = {}
    for start in filter(neighbors.__contains__, names):
        queue = [start]
        for name in queue:
            if name not in found:
                found[name] = None
                queue += neighbors[name]
    return list(found)


async def show_job(call: Call) -> Json:
    scheduler, name = call.required("scheduler"), path_of(call.required("name"))
    job, runs = await asyncio.gather(
        ask_scheduler(call, scheduler, "GET", f"{API}/status/{name}"),
        ask_scheduler(call, scheduler, "GET", f"{API}/runs/{name}"),
    )
    return dict(job) | {"runs": call.page(runs, dict)} | permissions_in(call, job["role"])


async def run_job(call: Call) -> Json:
    job: JobName = read_json(call.request, JobName)
    run = await ask_scheduler(call, job.scheduler, "POST", f"{API}/runs/{path_of(job.name)}")
    return {"message": f"run {run['number']} of {job.name} has started"}


async def kill_runs(call: Call) -> Json:
    job: JobName = read_json(call.request, JobName)
    await ask_scheduler(call, job.scheduler, "DELETE", f"{API}/task/kill/{path_of(job.name)}")
    return {"message": f"the runs of {job.name} are being killed"}
