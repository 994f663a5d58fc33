"""The replicas of one scheduler, and a client of the leader's HTTP API."""

import asyncio
import math

import httpx

from schedulers.sdk.http import make_app
from tests.simulation.schedulers.trace import Rule

LEASE_S = 4.0  # Renewals of the default lease would take a third of a seed's CPU time.
# A kill follows its decision by a stop delay of two seconds, and by the latency of messages.
DECISION_AGE_S = 3.5


class Replicas:
    """Runs one replica at a time. `roles_of` turns the operator's roles into the framework's."""

    def __init__(self, cluster, trace, name, make_scheduler, routes, roles_of=tuple, **options):
        self.name = name
        self._cluster, self._trace, self._make_scheduler = cluster, trace, make_scheduler
        self._routes, self._roles_of, self._options = routes, roles_of, options
        self._outages: list[list[float]] = []  # The start and the end of each, in order of start.

    def start(self, roles):
        """Start a replica, which receives the requests from now on."""
        framework = self._cluster.framework(self.name, roles=self._roles_of(roles), **self._options)
        self.current = self._cluster.start_replica(self._make_scheduler, framework, lease_s=LEASE_S)
        self._transport = None

    async def wait_for_leader(self):
        def is_leading():
            return self.current.scheduler and self.current.scheduler.is_subscribed

        try:
            await self._cluster.until(is_leading)
        except TimeoutError:
            self._trace.require(False, Rule.EXIT, f"{self.name} has no leader")

    async def record_outage(self):
        """Record the time from now until the scheduler works again."""
        outage = [self._cluster.now(), math.inf]
        self._outages.append(outage)
        await asyncio.sleep(LEASE_S)
        await self.wait_for_leader()
        outage[1] = self._cluster.now()

    def earliest_decision(self):
        """Return the earliest time at which a kill that arrives now can have been decided."""
        time = self._cluster.now() - DECISION_AGE_S
        for start, end in reversed(self._outages):
            if end >= time:
                time = min(time, start - DECISION_AGE_S)
        return time

    async def send(self, method, path, body=None):
        """Return the leader's response. Raises: Violation for a server error other than 503."""
        await self.wait_for_leader()
        if self._transport is None:
            self._transport = httpx.ASGITransport(make_app(self.current.replica, self._routes))
        request = httpx.Request(method, f"http://{self.name}{path}", json=body)
        response = await self._transport.handle_async_request(request)
        await response.aread()
        if response.is_server_error and response.status_code != 503:
            detail = f"{self.name} answered {method} {path} with {response.status_code}"
            self._trace.require(False, Rule.EXIT, f"{detail}: {response.text}")
        return response

    async def get(self, path):
        """Return a JSON document, or None for a 404. A read is repeated across failovers."""
        for _ in range(10):
            response = await self.send("GET", path)
            if response.status_code != 503:
                break
            await asyncio.sleep(1)
        if response.status_code == 404:
            return None
        if not response.is_success:
            detail = f"{self.name} refused GET {path}: {response.text}"
            self._trace.require(False, Rule.EXIT, detail)
        return response.json()
