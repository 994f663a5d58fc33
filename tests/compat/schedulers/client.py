"""Starts a shipped scheduler in a simulated cluster, and calls its HTTP API."""

import pkgutil
from functools import partial

import httpx

from protocol.messages.framework import Revocable
from schedulers.aurora.specs import framework_roles
from schedulers.sdk.http import make_app
from schedulers.sdk.yielding import YIELDS

from .ci_server import CiServer

# The class and the routes of each scheduler.
SCHEDULERS = {
    "services": ("services.scheduler:ServicesScheduler", "services.api.routes:ROUTES"),
    "cron": ("cron.scheduler:CronScheduler", "cron.api:ROUTES"),
    "batch": ("batch.scheduler:BatchScheduler", "batch.api:ROUTES"),
    "aurora": ("aurora.scheduler:AuroraScheduler", "aurora.api:ROUTES"),
    "elastic": ("elastic.scheduler:ElasticScheduler", "elastic.api:ROUTES"),
}
ROLES = ("web-team", "data-team")


def routes_of(kind):
    return pkgutil.resolve_name(f"schedulers.{SCHEDULERS[kind][1]}")


class Client:
    """Starts one replica, as `quorate KIND serve` does. `on_load` gets each term's scheduler."""

    def __init__(self, cluster, kind, roles=ROLES, on_load=lambda _: None, **replica_options):
        self.cluster, self.kind, self.ci_server = cluster, kind, CiServer(cluster)
        make = pkgutil.resolve_name(f"schedulers.{SCHEDULERS[kind][0]}")
        options = {"roles": roles}
        if kind == "aurora":
            options = {"roles": framework_roles(roles), "revocable": Revocable.TAKEN}
        elif kind == "elastic":
            options["labels"] = (YIELDS,)
            make = partial(make, transport=httpx.MockTransport(self.ci_server.respond))

        def load(term):
            scheduler = make(term)
            on_load(scheduler)
            return scheduler

        self.leader = cluster.start_replica(
            load, cluster.framework(kind, **options), **replica_options
        )
        self._transport = httpx.ASGITransport(make_app(self.leader.replica, routes_of(kind)))

    @property
    def scheduler(self):
        return self.leader.scheduler

    async def subscribed(self):
        await self.cluster.until(lambda: self.scheduler and self.scheduler.is_subscribed)
        return self

    async def send(self, method, path, body=None, headers=None):
        request = httpx.Request(method, f"http://{self.kind}{path}", json=body, headers=headers)
        response = await self._transport.handle_async_request(request)
        await response.aread()
        return response

    async def call(self, method, path, body=None):
        """Return the JSON of a successful response, or None if it has none."""
        response = await self.send(method, path, body)
        assert response.is_success, f"{method} {path}: {response.text}"
        return response.json() if "json" in response.headers.get("content-type", "") else None
