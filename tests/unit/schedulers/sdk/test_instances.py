"""Declared instances: launch, restart, back-off, placement, ports and volumes."""

import asyncio
from dataclasses import replace

import pytest
from msgspec import structs

from protocol.constraints import parse_constraint
from protocol.messages.operator import ListReservations
from protocol.messages.values import TaskState
from schedulers.sdk import PlacementRule, PortSpec, VolumeSpec
from tests.unit.schedulers.sdk.harness import commands, hosts, reaches, scenario, spec_of, started

DATA = (VolumeSpec("data", 1 << 30),)


@scenario()
async def test_instance_runs_until_it_is_removed(cluster):
    scheduler = await started(cluster)
    scheduler.instances.declare("/a b", spec_of())
    await cluster.until(lambda: scheduler.instances["/a b"].is_available)
    scheduler.instances.declare("/a b", spec_of())
    await asyncio.sleep(5)
    assert len(cluster.launches) == 1
    scheduler.instances.declare("/a b", spec_of("serve v2"))
    await cluster.until(lambda: commands(cluster) == ["serve v2"])
    scheduler.instances.remove("/a b")
    await cluster.until(lambda: not scheduler.instances)
    assert cluster.tasks == []


@scenario()
async def test_failing_instance_backs_off_and_says_why(cluster):
    scheduler = await started(cluster)
    scheduler.instances.declare("a", spec_of("exit 3"))
    await cluster.until(lambda: scheduler.instances["a"].failures == 5)
    starts = [task.started_at for task in cluster.launches]
    assert [round(b - a) for a, b in zip(starts, starts[1:], strict=False)] == [1, 2, 4, 8]  # noqa: RUF007
    assert scheduler.instances.why_pending("a").endswith("5 failures: exited with code 3")
    scheduler.instances.reset_backoff("a")
    await cluster.until(lambda: len(cluster.launches) == 6, timeout_s=1)


@scenario()
async def test_instance_that_does_not_restart_keeps_its_result(cluster):
    scheduler = await started(cluster)
    scheduler.instances.declare("a", spec_of("exit 3", restarts=False))
    await cluster.until(lambda: scheduler.instances["a"].is_finished)
    await asyncio.sleep(10)
    assert scheduler.instances["a"].last.status.exit_code == 3
    assert len(cluster.launches) == 1


@scenario(agents=1)
async def test_invalid_task_fails_alone(cluster):
    scheduler = await started(cluster)
    bad = replace(spec_of().tasks[0], kill_signal=999)
    scheduler.instances.declare("good-1", spec_of())
    scheduler.instances.declare("bad", structs.replace(spec_of(restarts=False), tasks=(bad,)))
    scheduler.instances.declare("good-2", spec_of())
    await cluster.until(lambda: scheduler.instances["bad"].is_finished and len(cluster.tasks) == 2)
    status = scheduler.instances["bad"].last.status
    assert status.state == TaskState.ERROR and "999" in status.message


@pytest.mark.parametrize(
    ("spec", "reason"),
    [
        (spec_of(cpus=5), "no suitable agent has cpus:5 free (the most is 4)"),
        (spec_of(constraints=(parse_constraint("rack=r9"),)), "meets the constraint rack=r9"),
        (spec_of(ports=(PortSpec("http", 80),)), "ports:[80-80] free at once"),
    ],
)
@scenario()
async def test_unplaced_instance_has_a_reason_and_blocks_no_other(cluster, spec, reason):
    scheduler = await started(cluster)
    scheduler.instances.declare("stuck", spec)
    scheduler.instances.declare("other", spec_of())
    await cluster.until(lambda: scheduler.instances["other"].is_available)
    assert reason in scheduler.instances.why_pending("stuck")


@scenario()
async def test_more_sizes_than_one_request_holds_are_all_served(cluster):
    scheduler = await started(cluster)
    for number in range(100):
        scheduler.instances.declare(f"too-big-{number}", spec_of(cpus=5 + number))
    scheduler.instances.declare("small", spec_of())
    await cluster.until(lambda: scheduler.instances["small"].is_available, timeout_s=10)


@pytest.mark.parametrize(
    ("rule", "count", "racks"),
    [
        (PlacementRule("max_per", "hostname", 1), 6, [1, 1, 3]),
        (PlacementRule("max_per", "rack", 2), 7, [2, 2, 2]),
        (PlacementRule("spread", "rack"), 7, [2, 2, 3]),
        (PlacementRule("spread", "rack", 3), 6, [2, 2, 2]),
        (PlacementRule("same", "rack"), 4, [4]),
    ],
)
@scenario(agents=0)
async def test_rules_place_instances(cluster, rule, count, racks):
    rack_of = {cluster.add_agent(attributes={"rack": rack}).name: rack for rack in "aaabc"}
    await asyncio.sleep(1)
    scheduler = await started(cluster)
    scheduler.replica_sets.apply("web", spec_of(rules=(rule,)), count)
    await asyncio.sleep(10)
    used = [rack_of[host] for host in hosts(cluster)]
    assert sorted(used.count(rack) for rack in set(used)) == racks


@scenario(agents=1)
async def test_ports_are_named_and_distinct_in_a_group(cluster):
    scheduler = await started(cluster)
    ports = (PortSpec("http"), PortSpec("admin-ui", 31000, task=1), PortSpec("metrics", task=1))
    spec = structs.replace(spec_of(ports=ports), tasks=spec_of().tasks * 2)
    scheduler.instances.declare("pod", spec)
    await cluster.until(lambda: scheduler.instances["pod"].is_available)
    chosen = scheduler.instances["pod"].launch.ports
    assert chosen["admin-ui"] == 31000 and len(set(chosen.values())) == 3
    first, second = cluster.tasks
    environment = {each.name: each.value for each in first.description.environment}
    assert (environment["PORT_ADMIN_UI"], environment["PORT0"]) == ("31000", str(chosen["http"]))
    second.exit(1)
    await cluster.until(lambda: len(cluster.launches) == 4 and len(cluster.tasks) == 2)


@scenario()
async def test_unreachable_instance_is_replaced_and_killed_when_it_returns(cluster):
    scheduler = await started(cluster)
    scheduler.instances.declare("a", spec_of(unreachable_s=20))
    [old] = await cluster.until(lambda: cluster.tasks)
    cluster.isolate(old.agent.name)
    await asyncio.sleep(25)
    assert len(cluster.launches) == 1
    await cluster.until(lambda: len(cluster.tasks) == 2)
    cluster.heal()
    await cluster.until(lambda: not old.is_running)
    assert len(cluster.tasks) == 1 and scheduler.instances["a"].failures == 0


@scenario()
async def test_volumes_stick_to_their_agent_and_survive_scaling_down(cluster):
    scheduler = await started(cluster)
    scheduler.replica_sets.apply("web", spec_of(volumes=DATA), 3)
    await reaches(cluster, scheduler, "done")

    def placement():
        return {(task.agent.name, task.description.volumes) for task in cluster.tasks}

    before = placement()
    cluster.tasks[0].exit(1)
    await cluster.until(lambda: len(cluster.launches) == 4)
    for command, count in (("serve v2", 3), ("serve v2", 1), ("serve v3", 3)):
        scheduler.replica_sets.apply("web", spec_of(command, volumes=DATA), count)
        await reaches(cluster, scheduler, "done")
        assert commands(cluster) == [command] * count
    assert placement() == before
    with pytest.raises(ValueError, match="cannot change"):
        scheduler.replica_sets.apply("web", spec_of(), 3)
    scheduler.replica_sets.remove("web")
    await asyncio.sleep(20)
    assert [agent.volumes for agent in cluster.agents] == [{}, {}, {}]
    assert (await cluster.ask(ListReservations())).reservations == ()


@scenario()
async def test_instance_with_a_volume_waits_for_its_unreachable_agent(cluster):
    scheduler = await started(cluster)
    scheduler.instances.declare("db", spec_of(volumes=DATA, unreachable_s=1))
    [task] = await cluster.until(lambda: cluster.tasks)
    cluster.isolate(task.agent.name)
    await asyncio.sleep(60)
    cluster.heal()
    await cluster.until(lambda: scheduler.instances["db"].is_available)
    assert cluster.launches == cluster.tasks == [task]
