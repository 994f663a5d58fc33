"""The count, the binding limit and the reasons that `fit` gives."""

import pytest
from msgspec.structs import replace

from master.history.records import RoleRecord
from protocol.messages.values import Attribute, Constraint
from protocol.resources import parse_resources
from quorate.planning.binding import ResourceFit
from quorate.planning.errors import PlanningError
from quorate.planning.fit import Displaced, fit
from quorate.planning.scenario import parse_scenario
from quorate.planning.shape import parse_shape
from tests.unit.planning.records import SETTINGS, agent, placement, task

GIB = 1 << 30
RACKS = (agent("a1", rack="r1"), agent("a2", rack="r2"), agent("a3", rack="r3"))
SMALL = parse_shape(cpus="1", mem="1GiB")
WITHOUT = parse_scenario(without=["rack=r1"])


def test_fragmentation_is_named_with_its_amounts():
    result = fit(placement(*RACKS, task("a1")), parse_shape(cpus="2.5", mem="1GiB"))
    assert (result.fits, result.binding) == (3, "cpus")
    assert result.resources == [
        ResourceFit("cpus", 2.5, 11, 4, 3.5, 3),
        ResourceFit("mem", GIB, 23 * GIB, 23, 20 * GIB, 0),
    ]
    assert result.reasons == [
        "The binding resource is cpus, which runs out on 3 of 3 usable agents.",
        "Fragmentation strands cpus 3.5, mem 20GiB on agents with no room for another task; on "
        "one large agent, 4 would fit.",
    ]


def test_displaced_tasks_take_room_from_the_new_ones():
    result = fit(placement(*RACKS, task("a1"), task("a1"), task("a2")), SMALL, WITHOUT)
    assert (result.fits, result.displaced) == (5, Displaced(tasks=2, placed=2))


def test_largest_displaced_task_is_placed_first():
    tasks = (task("a1"), task("a1", "cpus:3;mem:1GiB"), task("a2"), task("a3", "cpus:3;mem:1GiB"))
    result = fit(placement(*RACKS, *tasks), SMALL, WITHOUT)
    assert (result.fits, result.displaced) == (0, Displaced(tasks=2, placed=2))


def test_nothing_fits_while_a_displaced_task_has_no_room():
    tasks = (task("a1", "cpus:4;mem:1GiB", "data"), task("a2"), task("a3"))
    result = fit(placement(*RACKS, *tasks), SMALL, WITHOUT)
    assert (result.fits, result.binding) == (0, "displaced")
    assert result.displaced == Displaced(tasks=1, without_room=1)
    assert "would hold 6 of this shape" in result.reasons[0]
    assert "These displaced tasks find no room: 1 in data." in result.reasons


def test_displaced_tasks_keep_their_constraints_and_groups():
    tasks = [task("a1", constraints=(Constraint("rack", (rack,)),)) for rack in ("r1", "r3")]
    group = [task("a1", group=999_999) for _ in range(2)]
    others = (task("a2", "cpus:3;mem:1GiB"), task("a3", "cpus:3;mem:1GiB"))
    result = fit(placement(*RACKS, *tasks, *group, *others), SMALL, WITHOUT)
    assert result.displaced == Displaced(tasks=4, placed=1, without_room=2, immovable=1)


def test_task_with_a_volume_cannot_move_and_a_revocable_task_needs_no_room():
    tasks = (task("a1", has_volumes=True), task("a1", is_revocable=True))
    result = fit(placement(*RACKS, *tasks), SMALL, WITHOUT)
    assert (result.fits, result.displaced) == (8, Displaced(tasks=1, immovable=1))


def test_displaced_tasks_count_towards_the_quota():
    records = (*RACKS, RoleRecord("web", limit={"cpus": 5000}), task("a1"), task("a1"))
    result = fit(placement(*records), parse_shape(cpus="1", role="web"), WITHOUT)
    assert (result.fits, result.binding) == (3, "quota")
    assert result.reasons[0] == "The quota of web binds, with its limit of cpus 5."


def test_scenario_adds_agents_and_lifts_a_limit():
    records = (*RACKS, RoleRecord("default", limit={"cpus": 1000}))
    scenario = parse_scenario(add_agents=["1", "2xcpus:8;mem:5GiB"], limits=["default=none"])
    assert fit(placement(*records), SMALL, scenario).fits == 12 + 4 + 2 * 5


def test_masters_settings_exclude_scarce_and_remote_agents():
    settings = replace(SETTINGS, scarce_resources=frozenset({"gpus"}), region="east")
    remote = agent("far", attributes=(Attribute("region", "west"),))
    cluster = placement(
        agent("a1"), agent("gpu", "cpus:4;mem:8GiB;gpus:2"), remote, settings=settings
    )
    result = fit(cluster, SMALL)
    assert result.fits == 4
    assert "1 agent is in another region (see --any-region)." in result.reasons
    assert fit(cluster, parse_shape(cpus="1", is_region_aware=True)).fits == 8
    assert (
        fit(cluster, parse_shape(gpus="1")).fits,
        fit(cluster, parse_shape(gpus="1")).binding,
    ) == (2, "gpus")


def test_ports_of_other_programs_are_not_free():
    host = agent("a1", "cpus:4;mem:8GiB;ports:[1-4]", busy_ports=parse_resources("ports:[2-2]"))
    assert fit(placement(host), parse_shape(ports=1)).fits == 3


@pytest.mark.parametrize(
    ("records", "shape", "binding", "reason"),
    [
        ((), SMALL, "agents", "No agent can run this task."),
        (RACKS, parse_shape(constraints=["rack=r9"]), "constraints", "3 agents are outside"),
        (RACKS, parse_shape(resources="licenses:1"), "licenses", "No agent has the resource"),
        ((*RACKS, RoleRecord("default", least={"cpus": 5000})), SMALL, "policy", "cpus:5"),
    ],
)
def test_zero_has_a_reason(records, shape, binding, reason):
    result = fit(placement(*records), shape)
    assert (result.fits, result.binding) == (0, binding)
    assert reason in " ".join(result.reasons)


def test_millions_of_tiny_tasks_are_counted():
    agents = [agent(f"a{number}", "cpus:1000;mem:1TiB") for number in range(3)]
    assert fit(placement(*agents), parse_shape(cpus="0.001", mem="1MiB")).fits == 3_000_000


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ({"without": ["rack=r9"]}, "no agent matches --without rack=r9"),
        ({"guarantees": ["web=cpus:4"], "limits": ["web=cpus:2"]}, "is above its limit"),
    ],
)
def test_scenario_that_does_not_suit_the_cluster_is_refused(flags, message):
    with pytest.raises(PlanningError, match=message):
        fit(placement(*RACKS), SMALL, parse_scenario(**flags))
