"""An upgrade of all daemons and schedulers from release 0.2.0 keeps every task's process."""

import pytest

from tests.hosts.deployment import (
    SCHEDULERS,
    deploy,
    query,
    start_separate_schedulers,
    wait_for_agent,
    wait_for_master,
    wait_for_schedulers,
)
from tests.hosts.workloads import finish_jobs, start_workloads, wait_for_workloads

pytestmark = pytest.mark.long

RELEASE = "3f5279cf"


def read_start_times(bed, tasks):
    """Return the start time of each task's process, as its host's kernel reports it."""
    return {
        task_id: bed[name].run(f"cut -d' ' -f22 /proc/{pid}/stat")
        for task_id, (name, pid) in tasks.items()
    }


def test_upgrade_keeps_every_pid_and_the_old_tasks_shut_down_gracefully(bed):
    bed.install(RELEASE)
    deploy(bed)
    start_separate_schedulers(bed)
    for host in bed.servers:
        # On cgroup v1, systemd has removed an empty cgroup that this release creates only at start.
        host.run("systemctl restart quorate-agent")
        wait_for_agent(host)
    tasks = start_workloads(bed)
    start_times = read_start_times(bed, tasks)

    url = bed.publish()
    [leader] = [each["address"] for each in query(bed, "master list") if each["role"] == "leader"]
    for host in sorted(bed.servers, key=lambda host: leader.startswith(host.dns_name)):
        host.run(f"/opt/quorate/bin/pip install -U git+{url}")
        host.run("systemctl restart quorate-agent")
        wait_for_agent(host)
        host.run("systemctl restart quorate-master")
        wait_for_master(host)
        host.run(f"systemctl restart {' '.join(f'quorate-{name}' for name in SCHEDULERS)}")
        wait_for_schedulers(bed)
        assert wait_for_workloads(bed) == tasks
    bed.client.run(f"/opt/quorate/bin/pip install -U git+{url}")
    bed.client.run("quorate service apply web.json")
    assert wait_for_workloads(bed) == tasks
    assert read_start_times(bed, tasks) == start_times
    version = bed.client.run("quorate --version").split()[-1]
    daemons = (*query(bed, "master list"), *query(bed, "agent list"))
    assert {daemon["version"] for daemon in daemons} == {version} != {"0.1.0"}

    # This host still has the release's units, and its tasks have the release's supervisors.
    host = bed.servers[0]
    host.reboot()
    wait_for_master(host)
    wait_for_agent(host)
    wait_for_schedulers(bed)
    ended = query(bed, "task list -a")
    messages = {each["message"] for each in ended if each["state"] != "RUNNING"}
    assert messages >= {"the host shut down; exited with code 0"}
    wait_for_workloads(bed)
    finish_jobs(bed)
