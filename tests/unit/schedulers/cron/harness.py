"""Drive a cron scheduler in a simulated cluster through its HTTP API."""

from datetime import datetime

import httpx

from schedulers.cron.api import ROUTES
from schedulers.cron.scheduler import CronScheduler
from schedulers.sdk.http import make_app

NEVER = "R/2999-01-01T00:00:00Z/P1D"


def time_of(text):
    return datetime.fromisoformat(text).timestamp()


def variables(task):
    return {each.name: each.value for each in task.description.environment}


def started_jobs(cluster):
    return [task.description.name for task in cluster.launches]


class Cron:
    """The leading replica's scheduler and a client of its API."""

    def __init__(self, cluster, leader):
        self.cluster, self.host, self.scheduler = cluster, leader.host, leader.scheduler
        transport = httpx.ASGITransport(make_app(leader.replica, ROUTES))
        self.http = httpx.AsyncClient(transport=transport, base_url="http://cron/v1/scheduler")

    @classmethod
    async def start(cls, cluster, make_scheduler=CronScheduler, **framework):
        cluster.start_replica(make_scheduler, cluster.framework(**framework))
        return cls(cluster, await cluster.leading_replica())

    async def fail_over(self, **framework):
        self.cluster.kill(self.host)
        return await Cron.start(self.cluster, **framework)

    async def apply(self, *jobs):
        response = await self.http.post("/jobs", json=[{"command": "true"} | each for each in jobs])
        assert response.status_code == 200, response.text
        return response.json()

    async def get(self, path):
        return (await self.http.get(path)).raise_for_status().json()

    def runs(self, job):
        return self.scheduler.runs.of_job(job)[::-1]

    def states(self, job):
        return [run.state for run in self.runs(job)]

    async def reaches(self, job, *states):
        await self.cluster.until(lambda: self.states(job) == list(states), 600)
