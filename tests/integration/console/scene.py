"""A secured cluster with services, jobs, users and a Prometheus history."""

import asyncio
import contextlib
import json
import time
from concurrent.futures import ThreadPoolExecutor

from protocol.credentials import load_credentials
from protocol.messages.operator import (
    AddUser,
    Done,
    GrantAccess,
    ListAgents,
    ReserveByOperator,
    ScheduleWindow,
    SetQuota,
    SetWeight,
)
from protocol.messages.values import AccessRule, Quantity
from protocol.resources import parse_resources
from protocol.security.directory import make_secret_verifier
from protocol.support.library_logging import silence_logging
from quorate.cli.client import ask, fetch_list
from quorate.cli.dev.cluster import EmbeddedCluster
from tests.support.clusters import Cluster
from tests.support.prometheus import running_prometheus

GIB, DAY_S = 1 << 30, 86_400
HISTORY_DAYS, SCRAPE_S = 29, 300
MARKUP = "<img src=x onerror=alert(1)><b>bold</b>"
SECRET = "a-secret-for-tests"
RULES = {"viewer": ("viewer", ""), "data-team": ("developer", "data"), "newcomer": None}
TICKER = (
    f"mkdir out; echo 'größe,1' > out/report.csv; echo '{MARKUP}'; "
    "n=0; while :; do n=$((n+1)); echo tick $n; sleep 0.5; done"
)
SERVICES = [{"id": "/shop/web", "instances": 1, "cpus": 0.5, "mem": 64, "cmd": "exec sleep 3600"}]
JOBS = [
    {"name": "extract", "schedule": "30 2 29 2 *", "command": "true", "mem": 32},
    {"name": "load", "parents": ["extract"], "command": "exit 3", "retries": 0, "mem": 32},
    {"name": "report", "parents": ["extract", "load"], "command": "true", "mem": 32},
]


class Scene(Cluster):
    @property
    def url(self):
        return f"http://{self.embedded.console}/"

    def secret_of(self, principal):
        return load_credentials(self.embedded.target.credentials).secret_of(principal) or SECRET

    def change(self, request):
        run_async(ask(self.embedded.target, request, Done))

    def add_user(self, name, rule):
        self.change(AddUser(name=name, verifier=make_secret_verifier(SECRET)))
        if rule:
            self.change(GrantAccess(rule=AccessRule(name, (rule[0],), rule[1])))


def run_async(coroutine):
    """Run a coroutine in a thread, because Playwright occupies the event loop of this one."""
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(asyncio.run, coroutine).result()


@contextlib.contextmanager
def running_scene(directory, masters=1):
    silence_logging()
    with running_prometheus(directory, backfill=_history()) as prometheus:
        settings = (f"prometheus={prometheus}", "agents.usage_interval_s=0.5")
        embedded = EmbeddedCluster(
            masters,
            2,
            directory / "cluster",
            resources="cpus:4;mem:4GiB",
            settings=settings,
            is_secure=True,
            has_console=True,
        )
        for number, agent in enumerate(embedded.agents, 1):
            agent._command += ["--attributes", f"rack=r{number};zone=east"]
        scene = Scene(embedded)
        try:
            asyncio.run(embedded.start())
            _populate(scene)
            yield scene
        finally:
            scene.end_runs()
            asyncio.run(embedded.stop())


def _populate(scene):
    embedded = scene.embedded
    scene.run("ticker", TICKER, "--role", "data", "--cpus", "1", "--mem", "128MiB")
    asyncio.run(embedded.start_schedulers(["services", "cron"]))
    applying = []
    for noun, definitions in (("service", SERVICES), ("cron", JOBS)):
        path = embedded.directory / f"{noun}.json"
        path.write_text(json.dumps(definitions))
        applying.append(scene.start(noun, "apply", str(path)))
    for name, rule in RULES.items():
        scene.add_user(name, rule)
    agent = asyncio.run(fetch_list(embedded.target, ListAgents()))[0].agent_id
    start_ns = time.time_ns() + DAY_S * 10**9
    for request in (
        SetQuota(role="data", guarantee=(Quantity("cpus", 1000),), limit=(Quantity("cpus", 2000),)),
        SetWeight(role="data", weight_milli=2000),
        ReserveByOperator(
            agent_id=agent, reservation="cache", role="web", resources=parse_resources("mem:1GiB")
        ),
        ScheduleWindow(name="kernel-update", agents=(agent,), start_ns=start_ns, force=True),
    ):
        scene.change(request)
    for process in applying:
        assert process.wait() == 0, process.stdout.read()
    scene.running("ticker-0")


def _history():
    """Return samples in which the allocation grows by one of 80 cores each day."""
    start_s, lines = int(time.time()) - HISTORY_DAYS * DAY_S, []

    def add(metric, value, **labels):
        text = "".join(f',{name}="{each}"' for name, each in labels.items())
        for at_s in range(0, HISTORY_DAYS * DAY_S, SCRAPE_S // 2):
            amount = value(at_s) if callable(value) else value
            lines.append(f'quorate_{metric}{{cluster="quorate"{text}}} {amount} {start_s + at_s}\n')

    web = {"framework": "services", "role": "web", "workload": "/shop/web"}
    add("workload_tasks", 1, **web)
    add("workload_task_used_max", 0.5, resource="cpus", **web)
    add("workload_requested", 2, resource="cpus", **web)
    add("resources_allocated", lambda at_s: 10 + at_s / DAY_S, resource="cpus")
    add("resources_capacity", 80, resource="cpus")
    add("role_allocated_seconds_total", lambda at_s: 20 * at_s, resource="cpus", role="web")
    return "".join(lines)
