"""`quorate capacity size`, `forecast` and `cost` with a real Prometheus, files and services."""

import json
import subprocess
import sys
import time

import pytest

from observability.capacity.prometheus import Prometheus
from observability.capacity.series import HistoryError
from quorate.cli.dev.processes import Child, free_ports, stop_all
from tests.support.clusters import running_cluster, wait_for
from tests.support.prometheus import running_prometheus

GIB, DAYS, SCRAPE_S = 1 << 30, 20, 600
END_S = int(time.time()) // 86_400 * 86_400 - 86_400
START_S = END_S - DAYS * 86_400


def capacity(*arguments, stdin=""):
    command = [sys.executable, "-m", "quorate.cli", "capacity", *arguments]
    return subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)


def backfill():
    """Return 20 days of a cluster whose leader changes halfway, and one series of another."""
    lines = []

    def add(metric, value, cluster="east", **labels):
        text = "".join(f',{name}="{each}"' for name, each in labels.items())
        for at_s in range(0, DAYS * 86_400 + 1, SCRAPE_S):
            leader = f'cluster="{cluster}",instance="m{int(at_s > 10 * 86_400)}"'
            if metric.endswith("_total"):  # Followers keep exporting their counters.
                leader = f'cluster="{cluster}",instance="m0"'
            amount = value(at_s) if callable(value) else value
            lines.append(f"quorate_{metric}{{{leader}{text}}} {amount} {START_S + at_s}\n")

    web = {"framework": "services", "role": "eng", "workload": "/web"}
    add("workload_tasks", 3, **web)
    for resource, used, requested in (("cpus", 0.5, 2), ("mem", GIB, 4 * GIB)):
        add("workload_task_used_max", used, resource=resource, **web)
        add("workload_requested", 3 * requested, resource=resource, **web)
    add("resources_allocated", lambda at_s: 10 + (at_s - 1) // 86_400, resource="cpus")
    add("resources_allocated", 1, cluster="west", resource="cpus")
    add("resources_capacity", 40, resource="cpus")
    add("resources_unavailable", 10, resource="cpus", state="inactive")
    add("role_allocated_seconds_total", lambda at_s: 5 * at_s, resource="cpus", role="eng")
    return "".join(lines)


@pytest.fixture(scope="module")
def url(tmp_path_factory):
    with running_prometheus(tmp_path_factory.mktemp("prometheus"), backfill=backfill()) as found:
        yield found


def ask(url, *arguments):
    period = ("--since", f"{DAYS}d", "--until", time.strftime("%FT%TZ", time.gmtime(END_S)))
    source = ("--prometheus", url, "--cluster", "east", "--step", "20m", *period)
    ran = capacity(*arguments, *source, "-o", "json")
    assert (ran.returncode, ran.stderr) == (0, "")
    return json.loads(ran.stdout)


def test_size_compares_the_usage_of_one_task_with_its_request(url):
    cpus, mem = ask(url, "size", "web")
    assert (cpus["name"], cpus["resource"], cpus["requested"]) == ("/web", "cpus", 2)
    assert 0.5 < cpus["recommended"] < 0.6
    assert GIB < mem["recommended"] < 1.2 * GIB


def test_forecast_finds_the_day_on_which_the_capacity_is_exceeded(url):
    [found] = ask(url, "forecast")
    assert (found["capacity"], found["trend_per_day"]) == (40, pytest.approx(1))
    assert found["runs_out"] == time.strftime("%F", time.gmtime(START_S + 31 * 86_400))


def test_cost_charges_roles_and_counts_inactive_agents_as_idle(url):
    bill = ask(url, "cost", "--bill", "1000")
    assert {each["name"]: each["cost"] for each in bill["charges"]} == {"eng": 100, "(idle)": 900}


def test_unusable_prometheus_gives_the_cause(url):
    closed = f"127.0.0.1:{free_ports(1)[0]}"
    for history, message in [
        (Prometheus(url, START_S, END_S, 1200), "several clusters: 'east', 'west'"),
        (Prometheus(url, START_S, END_S, 1200, 'a"}'), "no samples of quorate_resources_allocated"),
        (Prometheus(f"{url}/other", START_S, END_S), "does not serve the API of Prometheus"),
        (
            Prometheus(f"user:secret@{closed}", START_S, END_S),
            f"at http://{closed} does not respond",
        ),
        (Prometheus("ftp://[", START_S, END_S), "is not a URL"),
        (Prometheus(url, START_S, END_S, 1), "shorten it or raise --step"),
    ]:
        with pytest.raises(HistoryError, match=message):
            history.read_totals()


@pytest.mark.parametrize(
    ("arguments", "status", "message"),
    [
        (("size",), 2, "pass --prometheus URL"),
        (("size", "--input", "-"), 1, "web cpus: too little history: 2 minutes"),
        (("cost", "--input", "-"), 2, "pass --bill AMOUNT"),
    ],
)
def test_command_without_an_answer_prints_only_the_cause(arguments, status, message):
    ran = capacity(*arguments, stdin="time,name,resource,value\n0,web,cpus,1\n60,web,cpus,1\n")
    assert (ran.returncode, ran.stdout) == (status, "")
    assert message in ran.stderr


def test_apply_resizes_an_app_and_a_container_of_a_pod(tmp_path):
    history = tmp_path / "usage.csv"
    rows = (
        f"{hour * 3600},{name},{resource},{value}\n"
        for name in ("web", "/pod:main", "job")
        for resource, value in (("cpus", 0.1), ("mem", 100 << 20))
        for hour in range(48)
    )
    history.write_text("time,name,resource,value\n" + "".join(rows))
    size = {"cpus": 0.4, "mem": 256}
    container = {"name": "main", "exec": {"command": {"shell": "sleep 600"}}, "resources": size}
    definitions = [
        {"id": "/web", "cmd": "sleep 600", **size},
        {"id": "/pod", "containers": [container]},
    ]
    (tmp_path / "services.json").write_text(json.dumps(definitions))
    (tmp_path / "cluster").mkdir()
    with running_cluster(
        1, 1, tmp_path / "cluster", resources="cpus:2;mem:2GiB;disk:1GiB"
    ) as cluster:
        target = cluster.embedded.target
        serve = ("service", "serve", "--listen", "127.0.0.1:0", "--lease", "10s")
        common = ("--masters", ",".join(target.masters), "--credentials", target.credentials)
        scheduler = Child("services", "quorate.cli", (*serve, *common), tmp_path / "services.log")
        scheduler.start()
        try:
            wait_for(lambda: cluster.quorate("service", "list").returncode == 0, "the scheduler")
            ran = cluster.quorate("service", "apply", str(tmp_path / "services.json"))
            assert ran.returncode == 0, ran.stderr
            apply = ("capacity", "size", "--input", str(history), "--apply", "-o", "json")
            ran = cluster.quorate(*apply)
            assert ran.returncode == 0, ran.stderr
            assert len(json.loads(ran.stdout)) == 6
            web, pod = (
                json.loads(cluster.quorate("service", "status", name, "-o", "json").stdout)
                for name in ("/web", "/pod")
            )
            for resized in (web["definition"], pod["definition"]["containers"][0]["resources"]):
                assert 0.1 < resized["cpus"] < 0.12
                assert 100 < resized["mem"] < 120
            assert "no changes" in cluster.quorate(*apply).stderr
        finally:
            stop_all([scheduler])
