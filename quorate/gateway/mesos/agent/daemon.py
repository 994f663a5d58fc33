"""The facts about the agent itself: its identity, its settings and its resources."""

from agent.config import parse_attributes
from protocol.messages.operator import ListReservations, Reservations, ReservationView
from protocol.resources import parse_resources
from quorate.cli.client import send_over
from quorate.gateway.mesos.agent.call import AgentCall
from quorate.gateway.mesos.translation.agents import write_agent_info
from quorate.gateway.mesos.translation.resources import write_with_reservations
from quorate.gateway.mesos.wire.codec import Message

# The settings that `/flags` lists. Every user may read them, so they include no credentials.
LISTED_SETTINGS = (
    *("hostname", "work_dir", "resources", "attributes", "backend", "cluster", "listen", "http"),
    *("kill_grace_s", "sandbox_age_s", "disk_headroom", "usage_interval_s", "slack", "log_level"),
)


def flags_of(call: AgentCall) -> dict[str, str]:
    """Return some of the agent's settings, and the Mesos flags that tools look for."""
    gateway, config = call.gateway, call.gateway.config
    flags = {name: str(getattr(config, name)) for name in LISTED_SETTINGS}
    mesos = {"ip": gateway.host, "port": str(gateway.port), "master": ",".join(config.masters)}
    return flags | mesos | {"containerizers": "mesos"}


async def list_reservations(call: AgentCall) -> list[ReservationView]:
    """Return the agent's reservations that the caller may see."""
    agent_id, after = call.gateway.agent_id, ""
    found: list[ReservationView] = []
    while True:  # The leader sorts them by `agent/reservation`.
        request = ListReservations(after=f"{agent_id}/{after}")
        page = await send_over(await call.leader(), request, Reservations)
        found += [each for each in page.reservations if each.agent_id == agent_id]
        if not page.is_more or page.reservations[-1].agent_id != agent_id:
            return found
        after = found[-1].reservation.id


def write_info(call: AgentCall, reservations: list[ReservationView]) -> Message:
    gateway, config = call.gateway, call.gateway.config
    known = {each.reservation.id: each.reservation for each in reservations}
    reserved = {name: each.resources for name, each in known.items()}
    resources = write_with_reservations(parse_resources(config.resources), reserved, known)
    attributes = parse_attributes(config.attributes)
    return write_agent_info(gateway.agent_id, config.hostname, gateway.port, attributes, resources)
