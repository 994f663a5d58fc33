"""The masters record the waits and constraints of a declarative scheduler's tasks."""

import asyncio

import pytest

from protocol.messages.values import Constraint
from quorate.planning.simulate import simulate
from schedulers.sdk import DeclarativeScheduler
from tests.support.recording_cluster import add_agents, history_of, play
from tests.unit.schedulers.sdk.harness import spec_of

RACK = (Constraint("rack", ("r1",)),)


def test_queued_instances_keep_their_request_times_and_constraints():
    async def scenario(cluster):
        await add_agents(cluster, ("cpus:2;mem:8GiB", "r1"))
        cluster.start_replica(DeclarativeScheduler)
        scheduler = await cluster.scheduler()
        await asyncio.sleep(1)
        spec = spec_of("sleep 10", cpus=1, checks=(), constraints=RACK, restarts=False)
        for number in range(6):
            scheduler.instances.declare(f"i{number}", spec)
        await asyncio.sleep(40)
        return await history_of("m1")

    history = play(scenario)
    records = [each.record for each in history.tasks]
    waits_s = [each.waited_ns / 1e9 for each in records]
    assert waits_s == pytest.approx([0, 0, 10, 10, 20, 20], abs=0.5)
    assert all(each.waited_ns and each.constraints == RACK for each in records)
    assert simulate(history).is_match
