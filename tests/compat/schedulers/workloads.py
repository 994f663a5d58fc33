"""Gives each scheduler workloads in two roles, and leaves it in the middle of an update.

A simulated task whose command is `work` runs until a test ends it. Of the tasks of version `v2`,
only the first of each name becomes ready, so every rolling update stops halfway.
"""

import asyncio

from quorate.testing.agent import run_command

from ..surface.json_keys import describe_keys
from .client import SCHEDULERS, Client

RESOURCES = "cpus:16;mem:32GiB;disk:100GiB;ports:[31000-31999]"
AGENTS = 3
SETTLE_S = 15
SERVICES, CRON, AURORA = "/v2/quorate", "/v1/scheduler", "/v1/jobs/c/web-team/prod"
CHECK = {"protocol": "TCP", "intervalSeconds": 1}
VOLUME = {"volumes": [{"containerPath": "data", "persistent": {"size": 16}}]}
QUERIES = {
    "services": (
        *("/v2/apps?embed=apps.tasks", "/v2/apps/web", "/v2/apps/db", "/v2/apps/web/tasks"),
        *("/v2/apps/web/versions", "/v2/tasks", "/v2/groups", "/v2/groups/shop/versions"),
        *("/v2/pods", "/v2/pods/pod", "/v2/pods/::status", "/v2/pods/pod::status"),
        *("/v2/pods/pod::versions", "/v2/deployments", "/v2/queue", "/v2/info", "/v2/leader"),
        *("/v2/plugins", "/metrics", f"{SERVICES}/deployments", f"{SERVICES}/discovery"),
        *(f"{SERVICES}/services", f"{SERVICES}/services/web", f"{SERVICES}/services/db"),
        *(f"{SERVICES}/stateful", f"{SERVICES}/stateful/store"),
    ),
    "cron": (
        *(f"{CRON}/{each}" for each in ("jobs", "jobs/summary", "jobs/search?name=extract")),
        *(f"{CRON}/{each}/extract" for each in ("job", "job/stat", "status", "runs")),
        *(f"{CRON}/runs/fails", f"{CRON}/stats/mean", "/leader", "/metrics"),
    ),
    "batch": ("/v1/jobs", "/v1/jobs/1", "/v1/jobs/2", "/v1/jobs/3", "/v1/users"),
    "aurora": (
        *("/v1/jobs", f"{AURORA}/web", f"{AURORA}/web/updates", f"{AURORA}/nightly"),
        "/v2/quorate/discovery",
    ),
    "elastic": (
        *("/v1/clusters", "/v1/clusters/builds", "/v1/clusters/dask"),
        *("/api/config?cluster=builds", "/api/state?cluster=builds"),
    ),
}


class Workloads:
    """`keys` holds the JSON keys of the responses so far, by request."""

    def __init__(self, cluster):
        self.cluster, self.keys, self._updated = cluster, {}, set()
        cluster.on_launch = self._launched
        for _ in range(AGENTS):
            cluster.add_agent(RESOURCES)
        self.clients = {kind: Client(cluster, kind) for kind in SCHEDULERS}

    async def create(self):
        for client in self.clients.values():
            await client.subscribed()
        await self.cluster.until(lambda: all(each.is_registered for each in self.cluster.agents))
        fills = (self._services, self._cron, self._batch, self._aurora, self._elastic)
        await asyncio.gather(*(fill() for fill in fills))
        for kind, paths in QUERIES.items():
            for path in paths:
                await self._call(kind, "GET", path)

    def _launched(self, task):
        name = task.description.name
        if " v2" in repr(task.description):
            if name in self._updated:
                return
            self._updated.add(name)
        run_command(task)

    async def _call(self, kind, method, path, body=None):
        answer = await self.clients[kind].call(method, path, body)
        self.keys.setdefault(f"{kind} {method} {path}", set()).update(describe_keys(answer))

    async def _change(self, kind, *requests):
        for request in requests:
            await self._call(kind, *request)
        await asyncio.sleep(SETTLE_S)

    async def _services(self):
        def app(name, command="serve v1", **fields):
            size = {"cpus": 0.1, "mem": 32}
            return {"id": name, "cmd": command, **size, "healthChecks": [CHECK], **fields}

        def apply(definition):
            return "POST", f"{SERVICES}/apply", definition

        def store(version):
            ports = [{"name": "peer"}]
            commands = [{"name": "repair", "cmd": "true"}]
            fields = {"container": VOLUME, "portDefinitions": ports, "commands": commands}
            definition = app("/store", f"store {version}", instances=3, **fields)
            return "POST", f"{SERVICES}/stateful", definition

        container = {"resources": {"cpus": 0.1, "mem": 32}, "exec": {"command": {"shell": "serve"}}}
        endpoints = [{"name": "http", "hostPort": 0}]
        main, side = (
            container | {"name": "main", "endpoints": endpoints},
            container | {"name": "side"},
        )
        shop = [app("cart"), app("site", dependencies=["/shop/cart"])]
        unplaced = app("/unplaced", constraints=[["hostname", "LIKE", f"a{AGENTS + 1}"]])
        canary = {"instances": 2, "labels": {"QUORATE_CANARIES": "1"}}
        await self._change(
            "services",
            ("POST", "/v2/apps", app("/web", "serve v0", instances=2)),
            apply(app("/db", container=VOLUME, role="data-team", env={"GREETING": "grüezi"})),
            apply(app("/canary", **canary)),
            apply(app("/removed")),
            ("POST", "/v2/groups", {"id": "/shop", "apps": shop}),
            ("POST", "/v2/pods", {"id": "/pod", "containers": [main, side]}),
            store("v1"),
        )
        next(each for each in self.cluster.tasks if each.description.name == "/db").exit(1)
        await self._change(
            "services",
            ("PUT", "/v2/apps/web", {"cmd": "serve v1"}),
            ("DELETE", "/v2/apps/removed"),
            ("POST", "/v2/apps/shop/cart/restart"),
            ("POST", f"{SERVICES}/stateful/store::run", {"command": "repair"}),
        )
        await self._change("services", ("POST", f"{SERVICES}/services/web/scale", {"instances": 3}))
        await self._change(
            "services",
            apply(app("/web", "serve v2", instances=3)),
            apply(app("/canary", "serve v2", **canary)),
            ("POST", f"{SERVICES}/apply?force=true", unplaced),
            store("v2"),
        )

    async def _cron(self):
        extract = {"name": "extract", "command": "true", "schedule": "30 2 * * *"}
        jobs = [
            extract,
            {"name": "load", "command": "true", "parents": ["extract"]},
            extract | {"name": "fails", "command": "false", "retries": 0, "role": "data-team"},
        ]
        run = ("POST", f"{CRON}/runs/extract", {})
        await self._change(
            "cron", ("POST", f"{CRON}/jobs", jobs), run, ("PUT", f"{CRON}/job/fails")
        )
        await self._change("cron", ("POST", f"{CRON}/jobs", [extract | {"command": "work"}]), run)
        await self._change("cron", ("PUT", f"{CRON}/iso8601", extract))

    async def _batch(self):
        jobs = [
            {"command": "work", "name": "sweep", "array": "1-6", "maxParallel": 2, "key": "sweep"},
            {"command": "false", "retries": 1, "retryDelaySeconds": 1, "role": "data-team"},
            {"command": "serve"},
        ]
        await self._change(
            "batch",
            ("POST", "/v1/jobs", {"owner": "analysts", "jobs": jobs}),
            ("PUT", "/v1/weight", {"owner": "analysts", "weight": 2}),
        )
        next(each for each in self.cluster.tasks if each.description.name == "sweep").exit()
        await self._change("batch", ("POST", "/v1/cancel", {"ids": [3]}))

    async def _aurora(self):
        def job(name, command, **fields):
            resources = {"cpu": 0.1, "ram": 1 << 20, "disk": 1 << 20}
            task = {"processes": [{"name": "main", "cmdline": command}], "resources": resources}
            place = {"cluster": "c", "role": "web-team", "environment": "prod", "name": name}
            return {"job": place | {"task": task} | fields}

        web = {"service": True, "instances": 3, "update_config": {"watch_secs": 2}, "announce": {}}
        await self._change(
            "aurora",
            ("POST", "/v1/jobs", job("web", "serve v1", **web)),
            ("POST", "/v1/jobs", job("index", "serve v1", service=True, role="data-team")),
            ("POST", "/v1/cron", job("nightly", "report", cron_schedule="0 2 * * *")),
        )
        await self._change("aurora", ("POST", "/v1/updates", job("web", "serve v2", **web)))

    async def _elastic(self):
        profiles = {"regular": {"cpus": 1, "mem": 256}, "double": {"cpus": 2, "mem": 512}}
        settings = {"url": "https://jenkins.example.com", "user": "admin", "token": "token"}
        builds = {"name": "builds", "kind": "jenkins", "profiles": profiles, "settings": settings}
        await self._change(
            "elastic",
            ("POST", "/v1/clusters", builds),
            ("PUT", "/api/cluster/flexup", {"instances": 2}),
            ("POST", "/v1/clusters", {"name": "dask", "kind": "dask", "role": "data-team"}),
        )
        client = self.clients["elastic"]
        client.ci_server.is_building = True
        node = (await client.call("GET", "/v1/clusters/builds"))["nodes"][0]["name"]
        await client.call("PUT", f"/v1/clusters/builds/nodes/{node}", {"profile": "double"})
        await asyncio.sleep(SETTLE_S)
