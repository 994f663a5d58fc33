"""A shutdown gives tasks their grace period, while a restart of the agent leaves them running."""

import shlex

import pytest

from tests.hosts.deployment import deploy, query, wait_for_agent
from tests.hosts.host import wait_until

pytestmark = pytest.mark.long

# The clean-up takes 4 s, and then looks for the master on the same host.
TASK = """
check() { curl -s http://127.0.0.1:9700/health > /dev/null && echo served; }
trap 'sleep 4; check; echo flushed; exit 0' TERM
echo up
sleep 3600 & wait
"""


@pytest.fixture(scope="module", autouse=True)
def cluster(bed):
    bed.install()
    deploy(bed)


def start_task(bed, name, host, script=TASK, grace_s=60):
    options = f"--detach --name {name} --kill-grace {grace_s}s --constraint hostname={host.name}"
    bed.client.run(f"quorate run {options} -- sh -c {shlex.quote(script)}")
    wait_until(lambda: output_of(bed, name) == ["up"], f"the task {name} to start")


def output_of(bed, name):
    return bed.client.attempt(f"quorate task logs {name}-0").stdout.split()


def task_of(bed, name):
    [task] = [each for each in query(bed, "task list -a") if each["task_id"] == f"{name}-0"]
    return task


def assert_interrupted(task):
    assert (task["state"], task["reason"]) == ("FAILED", "AGENT_RESTARTED")
    assert task["message"].startswith("the host shut down")


def test_restart_and_stop_of_the_agent_keep_its_tasks(bed):
    host = bed["m1"]
    start_task(bed, "kept", host)
    pid = task_of(bed, "kept")["pid"]
    for command in ("restart quorate-agent", "stop quorate-agent", "start quorate-agent"):
        host.run(f"systemctl {command}; kill -0 {pid}")
    wait_for_agent(host)
    task = task_of(bed, "kept")
    assert (task["state"], task["pid"], output_of(bed, "kept")) == ("RUNNING", pid, ["up"])


def test_shutdown_waits_for_the_tasks_and_reports_them_before_the_host_is_off(bed):
    host = bed["m2"]
    # The agent must extend a timeout that is shorter than the clean-up.
    host.write(
        "/etc/systemd/system/quorate-agent.service.d/timeout.conf", "[Service]\nTimeoutStopSec=3\n"
    )
    host.run("systemctl daemon-reload")
    start_task(bed, "clean", host)
    start_task(bed, "stubborn", host, "trap '' TERM; echo up; sleep 3600", grace_s=1)
    host.power_off()
    clean, stubborn = task_of(bed, "clean"), task_of(bed, "stubborn")
    assert_interrupted(clean)
    assert_interrupted(stubborn)
    assert clean["message"].endswith("exited with code 0")
    assert stubborn["message"].endswith("killed by SIGKILL")
    host.power_on()
    wait_for_agent(host)
    assert output_of(bed, "clean") == ["up", "served", "flushed"]


def test_agent_gets_no_tasks_while_its_host_shuts_down(bed):
    host = bed["m2"]
    wait = "until [ -e /shared/proceed ]; do sleep 1; done; exit"
    start_task(bed, "slow", host, f"trap '{wait}' TERM; echo up; sleep 3600 & wait", grace_s=600)
    host.attempt("systemctl poweroff")
    wait_until(lambda: task_of(bed, "slow")["state"] == "KILLING", "the shutdown to begin")
    done = bed.client.attempt("timeout 20 quorate run --name late --constraint hostname=m2 -- true")
    assert done.returncode == 124, done.stderr
    assert not [each for each in query(bed, "task list -a") if each["task_id"] == "late-0"]
    (bed.shared / "proceed").touch()
    wait_until(lambda: not host.is_on, "the shutdown to end")
    host.power_on()
    wait_for_agent(host)
    bed.client.run("quorate run --constraint hostname=m2 -- true")


def test_tasks_of_a_stopped_agent_get_their_grace_period_too(bed):
    host = bed["m3"]
    start_task(bed, "alone", host)
    host.run("systemctl stop quorate-agent")
    host.reboot()
    wait_for_agent(host)
    assert_interrupted(task_of(bed, "alone"))
    assert output_of(bed, "alone") == ["up", "flushed"]


def test_power_cut_is_reported_as_a_reboot(bed):
    host = bed["m3"]
    start_task(bed, "cut", host)
    host.cut_power()
    host.power_on()
    wait_for_agent(host)
    task = task_of(bed, "cut")
    assert (task["reason"], task["message"]) == ("AGENT_RESTARTED", "the host rebooted")
    assert output_of(bed, "cut") == ["up"]
