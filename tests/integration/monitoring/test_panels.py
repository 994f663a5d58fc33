"""Run the exported configuration in Debian's Prometheus, against a cluster with a known load."""

import asyncio
import math
import re
import time

import httpx
import pytest

from protocol.messages.operator import Done, TransferLeadership
from quorate.cli.client import ask
from quorate.cli.dev.cluster import EmbeddedCluster
from quorate.cli.dev.processes import free_ports
from tests.integration.frameworks.secured import Teams
from tests.integration.monitoring import loads
from tests.support.clusters import WAIT_S_MAX, Cluster, wait_for
from tests.support.containers import needs_root
from tests.support.monitoring import export, interpolate, queries_of, read_dashboards
from tests.support.prometheus import running_prometheus

pytestmark = [pytest.mark.long, needs_root]

# The rates of these cover the whole test. The other rates cover the steady load at its end.
RARE = re.compile("_bucket|responses_total|events_total")


class Monitored:
    def __init__(self, http, dashboards):
        self.http, self.dashboards = http, dashboards

    def api(self, path, **parameters):
        response = self.http.get(f"/api/v1/{path}", params=parameters)
        assert response.is_success, (parameters, response.text)
        return response.json()["data"]

    def query(self, expression):
        return self.api("query", query=expression)["result"]

    def panels(self, dashboard, **selectors):
        """Return the values of each panel by legend. Its IDs, addresses and owners are left out."""
        shown = {}
        for title, legend, expression in queries_of(dashboard):
            window = {"__rate_interval": "10m" if RARE.search(expression) else "20s"}
            values = shown.setdefault(title, {})
            for series in self.query(interpolate(expression, **window, **selectors)):
                labels = series["metric"]
                text = "{{hostname}}" if legend.startswith("{{hostname}}") else legend
                if "{{workload}}" in text:
                    assert {"framework", "role"} <= labels.keys(), f"{title} mixes workloads"
                    text = text.replace(" ({{framework}}, {{role}})", "")
                name = re.sub(r"{{(\w+)}}", lambda found, known=labels: known[found[1]], text)
                assert name not in values, f"{title} has two series named {name}"
                values[name] = float(series["value"][1])
        return shown


def history():
    """Return the allocation of a week ago, as the recording rules would have stored it."""
    start = int(time.time()) - 7 * 86_400
    metric = "cluster:quorate_resources_allocated:max"
    amounts = {"cpus": loads.CPUS_A_WEEK_EARLIER, "mem": loads.MEMORY_A_WEEK_EARLIER}
    return "".join(
        f'{metric}{{cluster="quorate",resource="{name}"}} {amount} {at}\n'
        for name, amount in amounts.items()
        for at in range(start, start + 1200, 60)
    )


@pytest.fixture(scope="module")
def monitored(tmp_path_factory):
    directory = tmp_path_factory.mktemp("panels")
    settings = ["agents.usage_interval_s=1", "agents.disk_interval_s=2"]
    embedded = EmbeddedCluster(
        3, 2, directory, resources="cpus:4;mem:2GiB", settings=settings, is_secure=True
    )
    cluster, addresses = Cluster(embedded), [f"127.0.0.1:{each}" for each in free_ports(7)]
    for child, address in zip(embedded.children, addresses, strict=False):
        child._command += ["--metrics", address]
    for number, child in enumerate(embedded.agents, 1):
        child._command += ["--attributes", f"rack:r{number};zone:z1"]
    out = directory / "monitoring"
    export(
        out,
        "--interval",
        "1s",
        "--master-metrics",
        ",".join(addresses[:3]),
        "--scheduler-metrics",
        ",".join(addresses[5:]),
    )
    flags = [f"--web.user-assets={out}/prometheus/assets"]
    try:
        asyncio.run(embedded.start())
        teams = Teams(cluster)
        teams.serve("service", "services", "--metrics", addresses[5])
        teams.serve("cron", "cron", "--metrics", addresses[6])
        with (
            running_prometheus(
                directory, out / "prometheus/prometheus.yml", history(), flags
            ) as url,
            httpx.Client(base_url=url, trust_env=False, timeout=60) as http,
            teams.http,
        ):
            monitored = Monitored(http, read_dashboards(out))
            wait_for(lambda: len(monitored.query("up == 1")) == 7, "all targets")
            follower = embedded.addresses[(cluster.leader() + 1) % 3]
            asyncio.run(ask(embedded.target, TransferLeadership(address=follower), Done))
            cluster.settle()
            teams.endpoint("services"), teams.endpoint("cron")
            for command in loads.SETTINGS:
                done = cluster.quorate(*command)
                assert done.returncode == 0, done.stderr
            for app in loads.SERVICES:
                teams.call("operator", "POST", "/v2/apps?force=true", app)
                if app["id"] == "/holder":  # It must take its part of the quota first.
                    wait_for(
                        lambda: not teams.call("operator", "GET", "/v2/deployments"), "the tasks"
                    )
            teams.call("operator", "POST", "/v1/scheduler/jobs", loads.JOBS)
            yield monitored
    finally:
        cluster.end_runs()
        asyncio.run(embedded.stop())


def is_expected(value, expected):
    if isinstance(expected, tuple):
        return expected[0] <= value <= expected[1]
    return math.isclose(value, expected, rel_tol=1e-6)


def differences(monitored):
    for dashboard in monitored.dashboards.values():
        for title, values in monitored.panels(dashboard).items():
            for legend, expected in loads.PANELS[title].items():
                found = (
                    list(values.values())
                    if legend == loads.EACH
                    else [values.get(legend, math.nan)]
                )
                if not found or not all(is_expected(each, expected) for each in found):
                    yield f"{title}: {legend!r} should be {expected}, but the panel shows {values}"


def test_every_panel_shows_the_known_load(monitored):
    deadline_s = time.monotonic() + WAIT_S_MAX
    while (wrong := list(differences(monitored))) and time.monotonic() < deadline_s:
        time.sleep(2)
    assert not wrong, "\n".join(wrong)


def test_selectors_list_their_values_and_restrict_the_panels(monitored):
    listed = {}
    for dashboard in monitored.dashboards.values():
        for variable in dashboard["templating"]["list"][1:]:
            series, label = re.fullmatch(r"label_values\((.*), (\w+)\)", variable["query"]).groups()
            listed[label] = set(
                monitored.api(f"label/{label}/values", **{"match[]": interpolate(series)})
            )
        assert not any(monitored.panels(dashboard, cluster="another").values())
    assert listed["cluster"] == {"quorate"} and listed["rack"] == {"r1", "r2"}
    assert listed["role"] >= {"web", "data"} and listed["workload"] >= {"/busy", "/waits", "late"}
    services, agents = monitored.dashboards["services"], monitored.dashboards["agents"]
    assert set(monitored.panels(services, role="data")["Memory used"]) == {"/holder"}
    assert monitored.panels(services, workload="/busy")["Instances"]["wanted"] == 2
    assert monitored.panels(agents, rack="r2")["Running containers"] == {"a2": 1}


def test_the_load_raises_its_alerts_with_links_that_prometheus_serves(monitored):
    rules = [rule for group in monitored.api("rules")["groups"] for rule in group["rules"]]
    assert {rule["health"] for rule in rules} == {"ok"}
    alerts = monitored.api("alerts")["alerts"]
    raised = {
        (each["labels"]["alertname"], each["labels"].get("workload") or each["labels"].get("role"))
        for each in alerts
    }
    assert raised >= {
        ("QuorateOomKills", "oom"),
        ("QuorateJobFailed", "oom"),
        ("QuorateJobMissed", "late"),
        ("QuorateThrottling", "/busy"),
        ("QuorateQuotaReached", "data"),
        ("QuorateServiceDegraded", "/waits"),
    }
    assert (
        not {"QuorateNoLeader", "QuorateUnfairShares", "QuorateSchedulerNoLeader"}
        & dict(raised).keys()
    )
    for alert in alerts:
        link = httpx.URL(alert["annotations"]["runbook_url"])
        assert f'id="{link.fragment}"' in monitored.http.get(link.path).text
