"""A reboot of each host in turn loses no job, although the jobs have no retries."""

import pytest

from tests.hosts.deployment import deploy, wait_for_agent, wait_for_master, wait_for_schedulers
from tests.hosts.workloads import finish_jobs, start_workloads, wait_for_workloads

pytestmark = pytest.mark.long


def test_rolling_reboot_loses_no_job(bed):
    bed.install()
    deploy(bed)
    wait_for_schedulers(bed)
    before = start_workloads(bed)
    for host in bed.servers:
        host.reboot()
        wait_for_master(host)
        wait_for_agent(host)
        after = wait_for_workloads(bed)
        replaced = {task_id for task_id, place in before.items() if after.get(task_id) != place}
        assert replaced == {task_id for task_id, (name, _) in before.items() if name == host.name}
        before = after
    finish_jobs(bed)
