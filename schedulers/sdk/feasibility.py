"""Predict whether a change of a replica set can finish on the current agents."""

from collections.abc import Sequence
from dataclasses import replace

from msgspec import structs

from protocol.resources import sum_resources
from schedulers.sdk.instance import Instance
from schedulers.sdk.placement import Host, count_fitting
from schedulers.sdk.specs import InstanceSpec, port_resources
from schedulers.sdk.updates import UpdatePolicy


def explain_obstacle(
    spec: InstanceSpec,
    count: int,
    policy: UpdatePolicy,
    members: Sequence[tuple[Instance, InstanceSpec]],
    hosts: Sequence[Host],
) -> str:
    """Return why `members` cannot become `count` instances of `spec`, or "" if they can.

    The check assumes that the tasks of other groups stay as they are. It ignores quotas.
    """
    version = spec.version or spec.digest()
    launched = [(each, its, each.launch) for each, its in members if each.launch is not None]
    placed = [launch for each, _, launch in launched if each.version == version]
    outdated = [(each, its, launch) for each, its, launch in launched if each.version != version]
    missing = count - len(placed)
    if missing <= 0:
        return ""
    freed = hosts_without(hosts, [(each, its) for each, its, _ in outdated])
    # Existing volumes need no further disk space.
    is_housed = sum(instance.home is not None for instance, _ in members) >= count
    checked = structs.replace(spec, volumes=()) if is_housed else spec
    fitting, reason = count_fitting(checked, missing, freed, placed)
    if fitting < missing:
        return f"only {len(placed) + fitting} of {count} instances fit: {reason}"
    fewest, _ = policy.bounds(count, has_volumes=bool(spec.volumes))
    available = sum(instance.is_available for instance, _ in members)
    is_stuck = outdated and available <= fewest and all(each.is_available for each, *_ in outdated)
    if is_stuck and not spec.volumes:
        fitting, reason = count_fitting(spec, 1, hosts, placed)
        if not fitting:
            fraction = (count - 1) * 100 // count / 100
            return (
                f"no new instance fits beside the old ones ({reason}), and {fewest} must stay "
                f"available; lower the minimum available fraction to {fraction}"
            )
    return ""


def hosts_without(
    hosts: Sequence[Host], members: Sequence[tuple[Instance, InstanceSpec]]
) -> list[Host]:
    """Return the hosts as they will be once these instances have stopped."""
    if not members:
        return list(hosts)
    freed = {host.agent_id: host for host in hosts}
    for instance, its in members:
        if (launch := instance.launch) and (host := freed.get(launch.agent_id)):
            # The list of agents may be older than the launch, and then shows its ports as free.
            ports = port_resources(list(launch.ports.values()))
            held = sum_resources(task.resources for task in its.tasks) + (
                ports - (ports & host.free)
            )
            freed[host.agent_id] = replace(host, free=host.free + held)
    return list(freed.values())
