"""The pure decisions about the number and the size of nodes."""

from dataclasses import replace

from protocol.messages.values import Constraint
from schedulers.elastic.adapters.adapter import NodeReport, Pending
from schedulers.elastic.policy.room import Claim, Room, make_room
from schedulers.elastic.policy.scaling import plan_scaling
from schedulers.elastic.policy.state import ClusterState, NodeState, Plan, removal_order
from schedulers.elastic.sizes import Size
from schedulers.elastic.validation import read_definition
from schedulers.sdk.placement import Host


def size(cpus):
    return Size(cpus, cpus * 1024)


def host(name, free):
    return Host(name, name, (), size(8).resources, size(free).resources)


def node(agent, capacity, used=0, *, masters=0, critical=0, holds_data=False, **fields):
    protected = size(masters + critical)
    report = NodeReport(None, size(used), used, masters, critical, protected, holds_data)
    return NodeState(f"on-{agent}", "small", size(2), size(capacity), agent, report, **fields)


def cluster(*nodes, waiting=0, scaling=(), **fields):
    definition = read_definition({"name": "pool", "kind": "yarn", "scaling": dict(scaling)})
    pending = [Pending(size(1), waiting)] * bool(waiting)
    times = {"starved_s": 5} if waiting else {"calm_s": 100}
    return ClusterState(definition, nodes, pending, **({"can_resize": True} | times | fields))


def claim(cpus, count=1, **fields):
    return Claim("services", "web", size(cpus), count, **fields)


def test_work_must_starve_before_a_node_is_added():
    hosts = [host("a", 8)]
    assert plan_scaling(cluster(waiting=3, starved_s=1), hosts) == Plan()
    assert plan_scaling(cluster(waiting=3), hosts).added == [("small", size(2))] * 2


def test_nodes_grow_into_free_resources_before_others_are_added():
    plan = plan_scaling(cluster(node("a", 2, 2), waiting=5), [host("a", 3), host("b", 8)])
    assert plan == Plan(added=[("small", size(2))], targets={"on-a": size(5)})


def test_spare_and_starting_capacity_is_not_provided_twice():
    starting = NodeState("new", "small", size(2), size(2))
    assert plan_scaling(cluster(node("a", 2, 1), starting, waiting=3), [host("a", 0)]) == Plan()


def test_new_node_is_as_large_as_the_largest_waiting_container():
    state = replace(cluster(waiting=1), pending=[Pending(Size(1, 5000))])
    assert plan_scaling(state, [host("a", 8)]).added == [("small", Size(2, 5000))]


def test_limits_of_nodes_and_profiles_hold():
    state = cluster(node("a", 2, 2), waiting=50, scaling={"max_nodes": 2, "max_profile": "medium"})
    plan = plan_scaling(state, [host("a", 6), host("b", 8)])
    assert (len(plan.added), plan.targets) == (1, {"on-a": size(4)})


def test_idle_nodes_leave_unless_they_are_manual_or_hold_data():
    nodes = [
        node("a", 4, idle_s=100),
        node("b", 4, idle_s=100, is_manual=True),
        node("c", 4, idle_s=100, holds_data=True),
        node("d", 4, 3),
    ]
    plan = plan_scaling(cluster(*nodes), [host(each, 0) for each in "abcd"])
    assert plan == Plan(
        removed=["on-a"], targets={"on-b": size(2), "on-c": Size(), "on-d": size(3)}
    )


def test_no_node_grows_back_on_an_agent_that_a_service_needs():
    state, hosts = cluster(node("a", 1, 1)), [host("a", 4)]
    assert plan_scaling(state, hosts, {"a"}) == Plan()
    assert plan_scaling(state, hosts).targets == {"on-a": size(2)}


def test_service_takes_unused_capacity_before_it_interrupts_work():
    clusters, hosts = [cluster(node("a", 8, 8), node("b", 8, 5))], [host("a", 0), host("b", 0)]
    assert make_room([claim(3)], clusters, hosts) == Room({"on-b": size(5)}, [], {"b"})
    on_a = claim(3, constraints=(Constraint("hostname", ("a",)),))
    assert make_room([on_a], clusters, hosts).targets == {"on-a": size(5)}


def test_two_clusters_make_room_for_a_task_only_once():
    clusters = [cluster(node("a", 8, 8)), cluster(node("b", 8, 8))]
    assert len(make_room([claim(2)], clusters, [host("a", 0), host("b", 0)]).targets) == 1


def test_protected_containers_keep_their_room():
    clusters = [cluster(node("a", 8, 8, masters=1, critical=2))]
    assert make_room([claim(1, 8)], clusters, [host("a", 0)]).targets == {"on-a": size(3)}
    assert make_room([claim(6)], clusters, [host("a", 0)]) == Room()


def test_node_that_cannot_shrink_leaves_and_one_that_is_leaving_goes_first():
    hosts, busy = [host("a", 0)], node("a", 8, 8)
    assert make_room([claim(1)], [cluster(busy, can_resize=False)], hosts).removed == ["on-a"]
    state = cluster(busy, replace(busy, name="leaving", stays=False), can_resize=False)
    assert make_room([claim(1)], [state], hosts).removed == ["leaving"]


def test_cluster_yields_to_a_role_and_its_sub_roles():
    state = cluster(scaling={"yield_to": "web"})
    roles = ("web", "web/shop", "website")
    assert [Claim("other", each, size(1)).concerns(state) for each in roles] == [True, True, False]


def test_nodes_with_masters_or_critical_containers_are_removed_last():
    nodes = [node("a", 8, 1, masters=1), node("b", 8, 2, critical=2), node("c", 8, 7), node("d", 8)]
    nodes.append(NodeState("waiting", "small", size(2), size(2)))
    names = [each.name for each in sorted(nodes, key=removal_order)]
    assert names == ["waiting", "on-d", "on-c", "on-a", "on-b"]
