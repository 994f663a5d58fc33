"""A drain that spares only services: they move first, and all other tasks are killed at once."""

import asyncio

from master.core.agents import drain
from protocol.messages.operator import DrainAgent
from protocol.messages.values import TaskReason
from protocol.model.drain_rules import SERVICES
from schedulers.sdk import DeclarativeScheduler
from schedulers.services.scheduler import ServicesScheduler
from tests.unit.schedulers.sdk.harness import spec_of
from tests.unit.schedulers.services.harness import Api, app_of, commands, scenario
from tests.unit.schedulers.services.test_stateful_sets import VOLUME

DRAIN = DrainAgent(agent_id="a1", deadline_ns=20 * 10**9, services_only=True)


async def populated(cluster):
    """Run a service, one with a volume and three other tasks on one agent, and add a second."""
    replica = cluster.start_replica(ServicesScheduler, cluster.framework(labels=(SERVICES,)))
    await Api(cluster).apply([app_of(cmd="web"), app_of("/db", "db", container=VOLUME)])
    other = cluster.start_replica(DeclarativeScheduler, cluster.framework("other"))
    await cluster.until(lambda: other.scheduler)
    for number in range(3):
        other.scheduler.instances.declare(f"job{number}", spec_of("job", restarts=False))
    await cluster.until(lambda: len(cluster.tasks) == 5)
    spare = cluster.add_agent()
    await cluster.until(lambda: spare.is_registered)
    return replica, next(each for each in cluster.tasks if each.description.command[-1] == "web")


@scenario(agents=1)
async def test_service_is_replaced_first_and_other_tasks_are_killed_at_once(cluster, monkeypatch):
    monkeypatch.setattr(drain, "KILLS_MAX", 2)
    _, old = await populated(cluster)
    others = [each for each in cluster.tasks if each is not old]
    assert (await cluster.ask(DRAIN)).text == "1 service task to move"
    await asyncio.sleep(0.5)
    assert old.is_running
    assert {(each.is_running, each.status.reason) for each in others} == {
        (False, TaskReason.AGENT_DRAINING)
    }
    await cluster.until(lambda: not old.is_running, 10)
    (new,) = cluster.tasks
    assert (new.agent.name, new.status.health.name) == ("a2", "PASSING")


@scenario(agents=1)
async def test_service_of_a_stopped_scheduler_runs_until_the_deadline(cluster):
    replica, old = await populated(cluster)
    cluster.pause(replica.host, 100)
    await cluster.ask(DRAIN)
    await asyncio.sleep(18)
    assert commands(cluster) == ["web"]
    await cluster.until(lambda: not old.is_running, 5)
    assert old.status.reason is TaskReason.AGENT_DRAINING
