"""Refuse clusters and nodes that can never run, before anything is stored."""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Any

import msgspec

from protocol.messages.values import Constraint
from protocol.model.ranges import merge_ranges
from protocol.resources import Resources, format_resources
from schedulers.elastic.adapters.adapter import Adapter, AdapterError
from schedulers.elastic.definition import Definition, read_constraints, require_profile
from schedulers.elastic.policy.scaling import explain_no_agent
from schedulers.elastic.policy.state import ClusterState
from schedulers.elastic.poller import describe_failure
from schedulers.elastic.records import ClusterRecord
from schedulers.elastic.sizes import Size
from schedulers.elastic.specs import make_spec
from schedulers.sdk.http import HttpError
from schedulers.sdk.placement import Host
from schedulers.sdk.validation import checked_spec


def check_cluster(
    record: ClusterRecord, adapter: Adapter[Any], roles: Sequence[str], hosts: Sequence[Host] | None
) -> None:
    """Raises: HttpError unless the head and a node of each profile in use can run."""
    definition = record.definition
    if record.role not in roles:
        text = f"the scheduler lacks this role; use one of {', '.join(roles)}, or add it by --role"
        raise HttpError(400, text, field="role")
    for name in adapter.profiles_used():
        size = require_profile(definition, name, "settings")
        check_node(definition, adapter, size, hosts, field=f"profiles.{name}")
    size = definition.sizes[definition.default_profile]
    check_node(definition, adapter, size, hosts, field="scaling.profile")
    try:
        if (head := adapter.head_program()) is None:
            return
        checked_spec(make_spec(record, definition.name, head), roles)
    except (AdapterError, ValueError) as error:
        raise HttpError(400, str(error)) from None
    of_head = msgspec.structs.replace(definition, disk=0, gpus=0)
    state = ClusterState(of_head, constraints=read_constraints(definition.constraints))
    if not hosts:
        return
    if not (suitable := state.suitable(hosts, head.size)):
        text = f"the head needs {head.size}, and no suitable agent is that large"
        raise HttpError(400, text, field="settings")
    _check_fixed_ports(head.fixed_ports.values(), suitable)


async def check_server(adapter: Adapter[Any]) -> None:
    """Raises: HttpError unless the server that the settings name answers and accepts them."""
    try:
        await adapter.observe(())
    except Exception as error:  # The server can send any response.
        text = f"{describe_failure(error)}; {adapter.cluster} keeps its current definition"
        raise HttpError(400, text, field="settings") from None


def _check_fixed_ports(numbers: Iterable[int], hosts: Sequence[Host]) -> None:
    """Raises: HttpError unless one host has all of the ports. A number of 0 is any port."""
    spans = merge_ranges((each, each) for each in numbers if each)
    wanted = Resources(ranges={"ports": spans} if spans else {})
    if any(host.total.contains(wanted) for host in hosts):
        return
    ports = hosts[0].total.ranges.get("ports")
    available = format_resources(Resources(ranges={"ports": ports})) if ports else "no ports"
    text = (
        f"the head needs {format_resources(wanted)}, but agent {hosts[0].hostname} has {available} "
        "and no other suitable agent has them either; omit the fixed ports, choose others, or add "
        "them to an agent's resources"
    )
    raise HttpError(400, text, field="settings")


def check_node(
    definition: Definition,
    adapter: Adapter[Any],
    size: Size,
    hosts: Sequence[Host] | None,
    constraints: tuple[Constraint, ...] = (),
    field: str = "profile",
) -> None:
    """Raises: HttpError unless a node of this capacity can run on one of the hosts."""
    if not adapter.can_resize and not (size.cpus and size.mem_mib):
        text = f"nodes of {definition.kind} cannot grow, so they need both cpus and mem"
        raise HttpError(400, text, field=field)
    state = ClusterState(definition, overhead=adapter.node_overhead())
    state = replace(state, constraints=read_constraints(definition.constraints) + constraints)
    if reason := explain_no_agent(state, size, hosts):
        raise HttpError(400, reason, field=field)
