"""Call the services scheduler's HTTP API in a simulated cluster."""

import httpx

from schedulers.sdk.http import make_app
from schedulers.services.api.routes import ROUTES
from schedulers.services.scheduler import ServicesScheduler
from tests.unit.schedulers.sdk.harness import scenario

__all__ = ["Api", "app_of", "commands", "scenario", "started"]

CHECK = {"protocol": "TCP", "intervalSeconds": 1}


def app_of(app_id="/web", cmd="serve v1", **fields):
    return {"id": app_id, "cmd": cmd, "cpus": 0.5, "mem": 64, "healthChecks": [CHECK]} | fields


def commands(cluster):
    return sorted(task.description.command[-1] for task in cluster.tasks)


class Api:
    """Sends each request to the replica that leads at that time."""

    def __init__(self, cluster):
        self.cluster = cluster
        self._apps = {}  # by host

    async def send(self, method, path, body=None, **options):
        leader = await self.cluster.leading_replica()
        if leader.host not in self._apps:
            self._apps[leader.host] = make_app(leader.replica, ROUTES)
        transport = httpx.ASGITransport(self._apps[leader.host])
        request = httpx.Request(method, f"http://services{path}", json=body, **options)
        response = await transport.handle_async_request(request)
        await response.aread()
        return response

    async def call(self, method, path, body=None, status=None):
        response = await self.send(method, path, body)
        assert response.status_code == status or (not status and response.is_success), response.text
        return response.json() if response.content else None

    async def get(self, path):
        return await self.call("GET", path)

    async def start(self, method, path, body=None):
        """Make a change and return the id of its deployment."""
        response = await self.send(method, path, body)
        assert response.is_success, response.text
        return response.headers["marathon-deployment-id"]

    async def outcome(self, deployment_id):
        def has_ended():
            schedulers = (each.scheduler for each in self.cluster.replicas)
            return any(each and deployment_id in each.deployments.ended for each in schedulers)

        await self.cluster.until(has_ended)
        return await self.get(f"/v2/quorate/deployments/{deployment_id}")

    async def deploy(self, method, path, body=None):
        """Make a change and wait until its deployment has succeeded."""
        outcome = await self.outcome(await self.start(method, path, body))
        assert outcome["state"] == "succeeded", outcome
        return outcome

    async def apply(self, definition):
        return await self.deploy("POST", "/v2/quorate/apply", definition)

    async def app(self, app_id="/web"):
        return (await self.get(f"/v2/apps{app_id}"))["app"]


async def started(cluster, replicas=1):
    for _ in range(replicas):
        cluster.start_replica(ServicesScheduler)
    await cluster.scheduler()
    return Api(cluster)


async def restarted(cluster, *roles):
    """Replace the running replica, if there is one, with one that has these roles."""
    if cluster.replicas:
        leader = await cluster.leading_replica()
        await leader.scheduler.store.flush()
        cluster.kill(leader.host)
    cluster.start_replica(ServicesScheduler, cluster.framework(roles=roles or ("default",)))
    await cluster.scheduler()
    return Api(cluster)
