"""The translation between Mesos messages and native values."""

import pytest

from master.core.settings import Settings
from protocol.messages.framework import OfferFilter
from protocol.messages.values import (
    Constraint,
    HostPath,
    PublishedPort,
    Reservation,
    TaskReason,
    TaskState,
    TaskStatus,
    Uri,
)
from protocol.model.description import check_description
from protocol.model.ids import check_id
from protocol.resources import parse_resources
from quorate.gateway.mesos.translation import ids
from quorate.gateway.mesos.translation.frameworks import read_framework
from quorate.gateway.mesos.translation.reservations import find_reservations, read_reservations
from quorate.gateway.mesos.translation.resources import (
    read_amount,
    read_resources,
    write_amount,
    write_resources,
)
from quorate.gateway.mesos.translation.statuses import write_status
from quorate.gateway.mesos.translation.tasks import read_command_task, task_id_of
from quorate.gateway.mesos.wire import codec
from tests.support.mesos import scalar, task_info

OFFER = {"agent_id": {"value": "a1"}}


def translate(name="t", **fields):
    return read_command_task(task_info(OFFER, name, **fields), ids.encode_id(name), ())


@pytest.mark.parametrize(
    "name", ["a:1", "a b", "-x y", "_x/", "..", "50%", "mesos:a", "executor:a", "a:-b c", "ü" * 255]
)
def test_any_id_becomes_a_valid_native_id_and_is_recovered(name):
    native, reused = ids.encode_id(name), ids.encode_reused_id(name)
    assert [check_id(each) for each in (native, reused, ids.encode_executor_id(name))] == [None] * 3
    assert not ids.is_executor_id(native)
    assert ids.without_suffix(reused) == ids.without_suffix(native) == native
    assert task_id_of(translate(name)) == name


def test_resources_survive_a_round_trip():
    resources = parse_resources("cpus:0.3;mem:1.5GiB;disk.ssd:8GiB;ports:[1-5,9-9];zones:{a,b}")
    assert read_resources([*write_resources(resources), scalar("gpus", 0)]) == resources


@pytest.mark.parametrize("size_bytes", [1049, 10**9 + 7, 2**40 - 1])
def test_an_offered_size_can_always_be_claimed(size_bytes):
    assert size_bytes - 1049 <= read_amount("mem", write_amount("mem", size_bytes)) <= size_bytes
    assert write_amount("mem", read_amount("mem", 100.001)) == 100.001


@pytest.mark.parametrize("value", [-1, float("nan"), float("inf"), 1e300])
def test_an_invalid_amount_is_refused(value):
    with pytest.raises(ValueError, match="invalid amount"):
        read_resources([scalar("cpus", value)])


def test_a_refined_reservation_is_written_as_a_stack_and_found_again():
    known = {
        "static:eng": Reservation("static:eng", "eng", is_static=True),
        "r1": Reservation("r1", "eng/web", parent="static:eng", principal="web-team"),
    }
    (resource,) = write_resources(parse_resources("cpus:1"), reservation="r1", known=known)
    assert resource["reservations"] == [
        {"type": "STATIC", "role": "eng"},
        {"type": "DYNAMIC", "role": "eng/web", "principal": "web-team"},
    ]
    old_format = {name: resource[name] for name in ("role", "reservation")}
    for each in (resource, old_format):
        assert find_reservations(read_reservations(each)[-1], known.values()) == ["r1"]


def test_a_docker_task_gets_its_image_ports_mounts_and_files():
    mapping = {"host_port": 31000, "container_port": 80, "protocol": "TCP"}
    container = {
        "type": "DOCKER",
        "docker": {"image": "nginx", "network": "BRIDGE", "port_mappings": [mapping]},
        "volumes": [{"host_path": "/srv/", "container_path": "/data", "mode": "RO"}],
    }
    uris = [{"value": "http://files/a.tgz?x=1"}, {"value": "http://files/b.jar"}]
    info = task_info(OFFER, "t", container=container)
    info["command"] = {"shell": False, "arguments": ["-g", "daemon off;"], "uris": uris}
    info["resources"] += write_resources(parse_resources("ports:[31000-31000]"))
    task = read_command_task(info, "t", ())
    assert check_description(task, Settings().grace_max_ns) is None
    assert task.command == ("-g", "daemon off;")
    assert (task.container.image.name, task.container.image.ignores_entrypoint) == ("nginx", False)
    assert task.container.network.published == (PublishedPort(80, 31000, "tcp"),)
    assert task.container.isolation.host_paths == (HostPath("/srv", "/data", True),)
    assert task.uris == (Uri(uris[0]["value"], extract=True), Uri(uris[1]["value"]))


@pytest.mark.parametrize(
    "docker", [{"privileged": True}, {"parameters": [{"key": "pid", "value": "host"}]}]
)
def test_an_unsupported_docker_option_is_not_ignored(docker):
    with pytest.raises(ValueError, match="not supported"):
        translate(container={"type": "DOCKER", "docker": {"image": "nginx", **docker}})


def test_offer_constraints_become_filters():
    constraints = [
        {"selector": {"attribute_name": "rack"}, "predicate": {"text_not_equals": {"value": "r1"}}},
        {"selector": {"pseudoattribute_type": "ZONE"}, "predicate": {"exists": {}}},
    ]
    by_role = {"*": {"groups": [{"attribute_constraints": constraints}]}}
    assert read_framework({"name": "n"}, {"role_constraints": by_role}).filters == (
        OfferFilter("*", (Constraint("rack", ("r1",), is_negated=True), Constraint("zone"))),
    )


def test_every_status_is_a_valid_mesos_message():
    for state in TaskState:
        for reason in TaskReason:
            status = TaskStatus("fw-1", "t", "a1", 7, 1, state, reason, "text", pid=9)
            message = write_status(status, agent_ip="10.0.0.7")
            encoded = codec.encode(message, codec.PROTOBUF, "TaskStatus")
            assert codec.decode(encoded, codec.PROTOBUF, "TaskStatus") == message


@pytest.mark.parametrize("state", ["UNREACHABLE", "GONE", "DROPPED", "UNKNOWN"])
def test_only_a_partition_aware_framework_sees_the_finer_states(state):
    status = TaskStatus(task_id="t", state=TaskState[state])
    assert write_status(status)["state"] == f"TASK_{state}"
    assert write_status(status, is_partition_aware=False)["state"] == "TASK_LOST"
