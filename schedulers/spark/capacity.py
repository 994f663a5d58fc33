"""Detect a task that no agent can ever run."""

from collections.abc import Sequence

from protocol.constraints import format_constraints, is_admitted
from protocol.resources import format_resources
from schedulers.matching import Demand, pick_ports
from schedulers.sdk.placement import Host
from schedulers.spark.scheduler import DriverTask


def explain_never_fits(demand: Demand, hosts: Sequence[Host], driver: DriverTask | None) -> str:
    """Return why the demand fits on no agent even when other workloads have ended, or ""."""
    admitted = [host for host in hosts if is_admitted(demand.constraints, host.agent_id, host)]
    if not admitted:
        constraints = format_constraints(demand.constraints)
        return f"no agent matches {constraints}; change --constraint" if hosts else ""
    is_beside_driver = False
    for host in admitted:
        room = host.total
        if driver and driver.offer and driver.resources and driver.offer.agent_id == host.agent_id:
            is_beside_driver = room.contains(demand.resources)
            room -= room & driver.resources
        if room.contains(demand.resources) and pick_ports(room, demand.ports) is not None:
            return ""
    ports = "a port" if demand.ports == 1 else f"{demand.ports} ports"
    largest = max(admitted, key=lambda host: host.total.scalars.get("mem", 0))
    return (
        f"the {demand.name} needs {format_resources(demand.resources)} including its memory "
        f"overhead, and {ports}, which no agent has"
        f"{' beside the driver' if is_beside_driver else ''} (the largest has "
        f"{format_resources(largest.total)}); lower --{demand.name}-memory or "
        f"--{demand.name}-cores"
    )
