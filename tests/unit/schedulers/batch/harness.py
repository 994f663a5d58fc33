"""A batch scheduler in a simulated cluster, driven through its HTTP API."""

import functools
from collections import Counter

import httpx

from quorate.testing import simulate
from schedulers.batch.api import ROUTES
from schedulers.batch.scheduler import BatchScheduler
from schedulers.sdk.http import make_app


class Batch:
    """A client of the leading replica."""

    def __init__(self, cluster, roles=("default",), **options):
        self.cluster, self.roles = cluster, roles
        self._make = functools.partial(BatchScheduler, **{"preempt_after_s": 2} | options)

    async def start(self):
        framework = self.cluster.framework(roles=self.roles)
        self.leader = self.cluster.start_replica(self._make, framework)
        await self.cluster.until(lambda: self.scheduler and self.scheduler.is_subscribed)
        transport = httpx.ASGITransport(make_app(self.leader.replica, ROUTES))
        self.http = httpx.AsyncClient(transport=transport, base_url="http://batch")
        return self

    async def fail_over(self):
        self.cluster.kill(self.leader.host)
        await self.start()

    @property
    def scheduler(self):
        return self.leader.scheduler

    async def call(self, method, path, body=None):
        response = await self.http.request(method, path, json=body)
        assert response.is_success, response.text
        return response.json() if response.content else None

    async def submit(self, owner="web", command="run", **fields):
        job = {"command": command, "name": owner} | fields
        return (await self.call("POST", "/v1/jobs", {"owner": owner, "jobs": [job]}))["jobs"][0][
            "id"
        ]

    async def cancel(self, *ids):
        return (await self.call("POST", "/v1/cancel", {"ids": ids}))["cancelled"]

    async def status(self, job_id):
        return await self.call("GET", f"/v1/jobs/{job_id}")

    async def ended(self, job_id, timeout_s=120):
        await self.cluster.until(lambda: not self.scheduler.jobs[int(job_id)].unfinished, timeout_s)
        return await self.status(job_id)

    def running(self):
        """Return the number of running tasks by name, which is the owner's by default."""
        return dict(Counter(task.description.name for task in self.cluster.tasks))

    async def until_running(self, **counts):
        await self.cluster.until(lambda: self.running() == counts)


def variable(task, name):
    return next(each.value for each in task.description.environment if each.name == name)


def scenario(agents=1, **options):
    """Turn `async def test(cluster, batch)` into a test. Each agent has 4 CPUs and 8 GiB."""

    def decorate(function):
        async def play(cluster):
            await function(cluster, await Batch(cluster, **options).start())

        def test():
            simulate(play, agents=agents)

        test.__name__ = function.__name__
        return test

    return decorate
