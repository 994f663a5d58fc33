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
    for role in ("eng", "data"):
        job = {"framework": "cron", "role": role, "workload": "web"}
        add("workload_task_used_max", 1 << 20, resource="mem", **job)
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
    cpus, mem = ask(url, "size", "/web")
    assert (cpus["name"], cpus["resource"], cpus["requested"]) == ("/web", "cpus", 2)
    assert 0.5 < cpus["recommended"] < 0.6
    assert GIB < mem["recommended"] < 1.2 * GIB


def test_size_keeps_workloads_of_the_same_name_apart(url):
    rows = [each for each in ask(url, "size", "web") if each["resource"] == "mem"]
    assert [(each["name"], each["scheduler"], each["role"], each["workload"]) for each in rows] == [
        ("/web", "services", "eng", "/web"),
        ("cron:data:web", "cron", "data", "web"),
        ("cron:eng:web", "cron", "eng", "web"),
    ]
    assert [each["name"] for each in ask(url, "size", "cron:eng:*")] == ["cron:eng:web"]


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


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """A cluster with the services scheduler and the cron scheduler."""
    directory, logs = tmp_path_factory.mktemp("cluster"), tmp_path_factory.mktemp("logs")
    with running_cluster(1, 1, directory, resources="cpus:3;mem:2GiB;disk:1GiB") as cluster:
        target = cluster.embedded.target
        serve = ("serve", "--listen", "127.0.0.1:0", "--lease", "10s")
        common = ("--masters", ",".join(target.masters), "--credentials", target.credentials)
        nouns = ("service", "cron")
        schedulers = [Child(n, "quorate.cli", (n, *serve, *common), logs / n) for n in nouns]
        try:
            for each in schedulers:
                each.start()
            for noun in nouns:
                wait_for(lambda noun=noun: cluster.quorate(noun, "list").returncode == 0, noun)
            yield cluster
        finally:
            stop_all(schedulers)


def define(cluster, noun, directory, definitions):
    (directory / "definitions.json").write_text(json.dumps(definitions))
    ran = cluster.quorate(noun, "apply", str(directory / "definitions.json"))
    assert ran.returncode == 0, ran.stderr


def apply_sizes(cluster, directory, series, *arguments):
    """Apply the sizes for two days of constant usage."""
    rows = "".join(f"{hour * 3600},{each}\n" for each in series for hour in range(48))
    (directory / "usage.csv").write_text(f"time,name,resource,value,scheduler,role\n{rows}")
    history = ("--input", str(directory / "usage.csv"))
    return cluster.quorate("capacity", "size", *history, "--apply", "-o", "json", *arguments)


def definition_of(cluster, name):
    return json.loads(cluster.quorate("service", "status", name, "-o", "json").stdout)["definition"]


def test_apply_resizes_an_app_and_a_container_of_a_pod(cluster, tmp_path):
    series = [
        f"{name},{resource},{value}"
        for name in ("web", "/pod:main", "job")
        for resource, value in (("cpus", 0.1), ("mem", 100 << 20))
    ]
    size = {"cpus": 0.4, "mem": 256}
    container = {"name": "main", "exec": {"command": {"shell": "sleep 600"}}, "resources": size}
    definitions = [
        {"id": "/web", "cmd": "sleep 600", **size},
        {"id": "/pod", "containers": [container]},
    ]
    define(cluster, "service", tmp_path, definitions)
    ran = apply_sizes(cluster, tmp_path, series, "--watch", "0.1s")
    assert ran.returncode == 0, ran.stderr
    assert len(json.loads(ran.stdout)) == 6
    pod = definition_of(cluster, "/pod")
    for resized in (definition_of(cluster, "/web"), pod["containers"][0]["resources"]):
        assert 0.1 < resized["cpus"] < 0.12
        assert 100 < resized["mem"] < 120
    assert "no changes" in apply_sizes(cluster, tmp_path, series).stderr


def test_apply_refuses_a_name_that_is_also_a_scheduled_job(cluster, tmp_path):
    define(cluster, "service", tmp_path, {"id": "/report", "cmd": "true", "instances": 0})
    define(
        cluster, "cron", tmp_path, {"name": "report", "command": "true", "schedule": "0 2 1 1 *"}
    )
    ran = apply_sizes(cluster, tmp_path, ["report,mem,1000000"])
    assert ran.returncode == 1
    assert (
        "report could be the service services:default:/report or the workload cron:" in ran.stderr
    )
    assert "add the columns scheduler and role" in ran.stderr

    series = ["report,mem,1000000,cron,default", f"report,mem,{200 << 20},services,default"]
    assert apply_sizes(cluster, tmp_path, series, "--watch", "0").returncode == 0
    assert 200 < definition_of(cluster, "/report")["mem"] < 240


def test_apply_fails_and_restores_the_size_if_the_resized_service_crashes(cluster, tmp_path):
    command = '[ "$MARATHON_APP_RESOURCE_MEM" = 256.0 ] && exec sleep 600; sleep 1; exit 9'
    define(cluster, "service", tmp_path, {"id": "/large", "cmd": command, "cpus": 0.1, "mem": 256})
    ran = apply_sizes(cluster, tmp_path, [f"/large,mem,{50 << 20}"], "--watch", "1m")
    assert ran.returncode == 1
    assert "/large failed with its new size" in ran.stderr
    assert "it has its previous size again" in ran.stderr
    assert definition_of(cluster, "/large")["mem"] == 256
