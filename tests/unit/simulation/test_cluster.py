"""The faults and the hooks of the simulated cluster."""

import pytest

from protocol.messages.operator import DrainAgent
from protocol.messages.values import TaskReason
from schedulers.sdk import VolumeSpec
from tests.unit.schedulers.sdk.harness import reaches, scenario, spec_of, started


@pytest.mark.parametrize("down_s", [1, 30])
@scenario(agents=1)
async def test_rebooted_agent_reports_its_tasks_and_keeps_its_volumes(cluster, down_s):
    scheduler = await started(cluster)
    scheduler.replica_sets.apply("web", spec_of(volumes=(VolumeSpec("data", 1 << 20),)), 1)
    await reaches(cluster, scheduler, "done")
    (first,), volumes = cluster.tasks, dict(cluster.agents[0].volumes)
    await cluster.reboot("a1", down_s)
    (second,) = await cluster.until(lambda: cluster.tasks)
    assert first.status.reason == TaskReason.AGENT_RESTARTED
    assert second.started_at - first.ended_at >= down_s
    assert second.description.volumes == first.description.volumes
    assert cluster.agents[0].volumes == volumes != {}


@scenario(agents=1)
async def test_only_an_agent_can_be_rebooted(cluster):
    with pytest.raises(ValueError, match="there is no agent 'm1'; use one of a1"):
        await cluster.reboot("m1")


@scenario(agents=1)
async def test_kill_hook_sees_the_running_task_with_its_role_and_reason(cluster):
    seen = []
    cluster.on_kill = lambda task: seen.append((task.is_running, task.role, task.kill_reason))
    scheduler = await started(cluster)
    scheduler.replica_sets.apply("web", spec_of(), 1)
    await reaches(cluster, scheduler, "done")
    await cluster.ask(DrainAgent(agent_id="a1", force=True))
    await cluster.until(lambda: not cluster.tasks)
    assert seen == [(True, "default", TaskReason.AGENT_DRAINING)]
