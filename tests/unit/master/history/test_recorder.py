"""The task history across compaction, restarts, failover and failures of its file."""

import asyncio
import os
import sqlite3
from unittest import mock

import pytest

from master.history.records import AgentRecord, Availability, RoleRecord
from master.history.store import FILE_NAME, HistoryStore
from protocol.messages.operator import (
    CompactLog,
    LogCompacted,
    ReserveByOperator,
    ScheduleWindow,
    SetWeight,
)
from protocol.resources import parse_resources
from quorate.planning.errors import PlanningError
from tests.support.recording_cluster import (
    Batch,
    add_agents,
    change,
    connected,
    history_of,
    play,
    run_to_end,
)

SIZE = "cpus:1;mem:1GiB"


async def start(cluster):
    await add_agents(cluster, ("cpus:2;mem:8GiB", "r1"))
    return Batch(cluster, "job")


async def run(cluster, batch, count):
    await run_to_end(cluster, batch.submit(count, SIZE, 3))


async def compact(*hosts):
    async with connected(hosts) as clients:
        for client in clients:
            assert isinstance(await client.ask(CompactLog()), LogCompacted)


async def restart(cluster, host):
    cluster.start_master(host)
    await asyncio.sleep(5)


def damage(path):
    with open(path, "wb") as file:
        file.write(b"damaged!" * 1000)


def launches(history):
    return [each.record.launch for each in history.tasks]


def test_task_is_recorded_with_its_wait_its_constraints_and_its_end():
    async def scenario(cluster):
        batch = await start(cluster)
        await run_to_end(cluster, batch.submit(3, SIZE, 3, constraint="rack=r1"))
        return await history_of("m1")

    *_, last = play(scenario).tasks
    record = last.record
    assert (record.role, record.agent_id, record.task_id) == ("default", "a1", "job-2")
    assert (record.resources, record.constraints[0].values) == (parse_resources(SIZE), ("r1",))
    assert record.waited_ns == pytest.approx(3e9, abs=1e8)
    assert last.ended_ns - record.launched_ns == pytest.approx(3e9, abs=1e8)
    assert (last.task_end.state, last.task_end.reason) == ("FINISHED", "COMMAND_EXITED")


def test_changes_of_agents_and_roles_are_recorded_in_order():
    async def scenario(cluster):
        await start(cluster)
        await change(cluster, SetWeight(0, "web", 3000))
        await change(cluster, ReserveByOperator(0, "a1", "kept", "web", parse_resources(SIZE)))
        times_ns = (int((cluster.now() + after_s) * 1e9) for after_s in (2, 5))
        await change(cluster, ScheduleWindow(0, "night", ("a1",), *times_ns, force=True))
        await asyncio.sleep(8)
        return await history_of("m1")

    records = [record for _, record in play(scenario).changes]
    assert records.pop(1) == RoleRecord("web", weight_milli=3000)
    assert all(isinstance(each, AgentRecord) for each in records)
    assert [(each.availability, list(each.reserved)) for each in records] == [
        (Availability.ACTIVE, []),
        (Availability.ACTIVE, ["web"]),
        (Availability.INACTIVE, ["web"]),
        (Availability.ACTIVE, ["web"]),
    ]


def test_history_survives_compaction_and_a_crash_with_unwritten_changes():
    async def scenario(cluster):
        batch = await start(cluster)
        await run(cluster, batch, 4)
        await compact("m1")
        batch.submit(2, SIZE, 3)
        await cluster.until(lambda: len(cluster.tasks) == 2)
        cluster.kill("m1")
        await restart(cluster, "m1")
        await run(cluster, batch, 1)
        return await history_of("m1")

    history = play(scenario)
    assert (launches(history), history.notes) == ([1, 2, 3, 4, 5, 6, 7], [])
    assert all(each.task_end.state == "FINISHED" for each in history.tasks)


def test_every_master_has_the_same_history_after_a_leader_loses_its_entries():
    async def scenario(cluster):
        batch = await start(cluster)
        await run(cluster, batch, 3)
        leader = await cluster.leading_master()
        async with connected([leader]) as (client,):
            cluster.isolate(leader)
            lost = asyncio.ensure_future(client.ask(SetWeight(0, "lost", 2000), 0.5))
            await asyncio.wait([lost])
            assert lost.exception() is not None
        await run(cluster, batch, 3)
        cluster.heal()
        await asyncio.sleep(10)
        return [await history_of(host) for host in cluster.masters]

    first, *others = play(scenario, masters=3)
    assert launches(first) == [1, 2, 3, 4, 5, 6]
    assert not any(isinstance(record, RoleRecord) for _, record in first.changes)
    assert all((e.tasks, e.changes, e.notes) == (first.tasks, first.changes, []) for e in others)


def test_master_that_installs_a_snapshot_reports_its_gap_and_another_fills_it():
    async def scenario(cluster):
        batch = await start(cluster)
        since_ns = int(cluster.now() * 1e9)
        service = Batch(cluster, "service").submit(1, "cpus:0.5;mem:1GiB")
        await cluster.until(lambda: not service.waiting)

        async def run_tasks(count):
            batch.submit(count, SIZE, 3)
            await asyncio.sleep(4 * count + 5)

        await run_tasks(2)
        cluster.kill("m1")
        await run_tasks(2)
        await compact("m2", "m3")
        await restart(cluster, "m1")
        await run_tasks(2)
        cluster.kill("m2")
        await run_tasks(2)
        await compact("m1", "m3")
        await restart(cluster, "m2")
        await run_tasks(1)
        with pytest.raises(PlanningError, match=r"has a gap from 2026\S+ to 2026\S+, which no"):
            await history_of("m1", since_ns=since_ns)
        return [await history_of(*hosts) for hosts in (["m1"], ["m1", "m2"], ["m3"])]

    alone, merged, complete = play(scenario, masters=3)
    assert launches(alone) == [1, 6, 7, 8, 9, 10]
    assert "so the replay begins after it" in alone.notes[0]
    assert launches(complete) == list(range(1, 11))
    assert (merged.tasks, merged.notes) == (complete.tasks, [])


def test_file_of_another_master_continues_without_duplicates():
    async def scenario(cluster):
        batch = await start(cluster)
        await run(cluster, batch, 2)
        cluster.kill("m1")
        await run(cluster, batch, 2)
        cluster.kill("m2")
        old, new = (os.path.join(cluster._directory, each, FILE_NAME) for each in ("m1", "m2"))
        for host in ("m1", "m2"):
            cluster.recorders[f"{host}:7000"]._close()
        os.replace(old, new)
        await restart(cluster, "m2")
        await run(cluster, batch, 1)
        return await history_of("m2")

    history = play(scenario, masters=3)
    assert (launches(history), history.notes) == ([1, 2, 3, 4, 5], [])


def test_failed_write_leaves_a_gap_and_the_master_keeps_working():
    async def scenario(cluster):
        batch = await start(cluster)
        await run(cluster, batch, 2)
        full = sqlite3.OperationalError("database or disk is full")
        with mock.patch.object(HistoryStore, "write", side_effect=full):
            await run(cluster, batch, 2)
        await asyncio.sleep(30)
        await change(cluster, SetWeight(0, "web", 2000))
        await run(cluster, batch, 2)
        return await history_of("m1")

    history = play(scenario)
    assert launches(history) == [5, 6]
    assert "has a gap" in history.notes[0]


def test_damaged_file_is_set_aside_and_rebuilt_from_the_log():
    async def scenario(cluster):
        batch = await start(cluster)
        await run(cluster, batch, 2)
        cluster.kill("m1")
        cluster.recorders["m1:7000"]._close()
        path = os.path.join(cluster._directory, "m1", FILE_NAME)
        damage(path)
        await restart(cluster, "m1")
        await run(cluster, batch, 1)
        return os.path.exists(f"{path}.damaged"), await history_of("m1")

    is_kept, history = play(scenario)
    assert (is_kept, launches(history)) == (True, [1, 2, 3])


def test_tasks_that_ended_before_the_retention_period_are_deleted():
    async def scenario(cluster):
        batch = await start(cluster)
        await run(cluster, batch, 2)
        cluster.kill("m1")
        cluster._epoch_s += 2 * 86_400
        await restart(cluster, "m1")
        await run(cluster, batch, 1)
        return cluster.now(), await history_of("m1")

    now_s, history = play(scenario, history_days=1)
    assert launches(history) == [3]
    assert history.period.since_ns / 1e9 == pytest.approx(now_s - 86_400, abs=600)
    assert [each.agent_id for each in history.agents] == ["a1"]


def test_step_of_the_wall_clock_deletes_nothing():
    async def scenario(cluster):
        batch = await start(cluster)
        await run(cluster, batch, 2)
        cluster._epoch_s += 365 * 86_400
        await run(cluster, batch, 1)
        return await history_of("m1", since_ns=1)

    assert launches(play(scenario)) == [1, 2, 3]
