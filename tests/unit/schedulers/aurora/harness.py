"""An Aurora scheduler in a simulated cluster, driven through its HTTP API."""

import json
from functools import partial

import httpx

from protocol.messages.framework import Revocable
from schedulers.aurora.api import ROUTES
from schedulers.aurora.executor.plan import PLAN_VARIABLE
from schedulers.aurora.scheduler import AuroraScheduler
from schedulers.aurora.specs import framework_roles
from schedulers.sdk.http import make_app

MIB = 1 << 20


def job(name="web", command="serve", cpu=0.1, **fields):
    """Return a service whose process prints the command and its instance's number."""
    process = {"name": "main", "cmdline": f"{command} {{{{mesos.instance}}}}"}
    task = {"processes": [process], "resources": {"cpu": cpu, "ram": MIB, "disk": MIB}}
    defaults = {"cluster": "c", "role": "web-team", "environment": "prod", "service": True}
    return defaults | {"name": name, "task": task, "update_config": {"watch_secs": 2}} | fields


def plan_of(task):
    return json.loads(
        next(e.value for e in task.description.environment if e.name == PLAN_VARIABLE)
    )


def command_of(task):
    return plan_of(task)["task"]["processes"][0]["cmdline"]


def commands(tasks):
    return [command_of(task) for task in tasks]


class Aurora:
    """A client of the leading replica. Paths are relative to the role and the environment."""

    def __init__(self, cluster, roles=("web-team", "data-team"), **options):
        self.cluster, self._make = cluster, partial(AuroraScheduler, **options)
        roles = framework_roles(roles)
        self._framework = cluster.framework("aurora", roles=roles, revocable=Revocable.TAKEN)

    async def start(self):
        self.leader = self.cluster.start_replica(self._make, self._framework)
        await self.cluster.until(lambda: self.leader.scheduler and self.scheduler.is_subscribed)
        transport = httpx.ASGITransport(make_app(self.leader.replica, ROUTES))
        self.http = httpx.AsyncClient(transport=transport, base_url="http://aurora")
        return self

    async def fail_over(self):
        self.cluster.kill(self.leader.host)
        await self.start()

    @property
    def scheduler(self):
        return self.leader.scheduler

    async def call(self, method, path, body=None, status=None):
        path = path if path.startswith("/") else f"/v1/jobs/c/web-team/prod/{path}"
        response = await self.http.request(method, path, json=body)
        assert response.status_code == status if status else response.is_success, response.text
        return response.json() if response.content else None

    async def create(self, definition, waits=True):
        key = (await self.call("POST", "/v1/jobs", {"job": definition}))["key"]
        if waits:
            await self.cluster.until(lambda: self.is_running(key))
        return key

    def is_running(self, key):
        return all(each.is_available for each in self.scheduler.instances.in_group(key))

    async def update(self, definition, instances=None):
        return await self.call("POST", "/v1/updates", {"job": definition, "instances": instances})

    async def last_update(self, name="web"):
        return (await self.call("GET", f"{name}/updates"))[-1]

    async def finish_update(self, name="web"):
        await self.cluster.until(lambda: not self.scheduler.updates.active)
        return await self.last_update(name)

    async def instances(self, name="web"):
        return (await self.call("GET", name))["instances"]

    async def states(self, name="web"):
        return [each["state"] for each in await self.instances(name)]

    def running(self):
        return sorted(commands(self.cluster.tasks))
