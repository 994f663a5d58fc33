"""The legacy JSON of agents, frameworks and executors, which says `slave` for an agent."""

from typing import Any

from master.core.records import Agent, Framework, Task
from master.core.state import charge
from protocol.messages.operator import OfferView
from protocol.resources import EMPTY, Resources, sum_resources
from quorate.gateway.call import Json
from quorate.gateway.mesos.legacy.resources import EncodedResources, flatten
from quorate.gateway.mesos.legacy.tasks import TaskRecords
from quorate.gateway.mesos.operator.listing import Listing, http_address_of, pid_of
from quorate.gateway.mesos.operator.messages import (
    AGENT_CAPABILITIES,
    Messages,
    drain_info_of,
    unreserved_of,
)
from quorate.gateway.mesos.operator.originals import (
    executor_info_of,
    framework_info_of,
)
from quorate.gateway.mesos.translation.agents import write_attributes
from quorate.gateway.mesos.translation.values import SECOND_NS
from quorate.gateway.mesos.version import MESOS_VERSION


class Records:
    """Builds the records of one listing. They share parts, so a caller must not change those."""

    def __init__(self, listing: Listing) -> None:
        self._listing, self._messages = listing, Messages(listing)
        self._flatten = EncodedResources().of
        self._tasks = TaskRecords(listing)

    def agent(self, agent: Agent) -> Json:
        listing = self._listing
        offers = listing.offers_by_agent.get(agent.id)
        reserved: dict[str, Resources] = {}
        for each in listing.reservations_of(agent):
            reserved[each.role] = reserved.get(each.role, EMPTY) + each.resources
        record = {
            "id": agent.id,
            "hostname": agent.hostname,
            "port": http_address_of(agent)[1],
            "attributes": {
                each["name"]: each[each["type"].lower()]["value"]
                for each in write_attributes(agent.attributes)
            },
            "pid": pid_of(agent),
            "registered_time": agent.registered_ns / SECOND_NS,
            "resources": self._flatten(agent.total),
            "used_resources": self._flatten(agent.allocated),
            "offered_resources": self._flatten(_offered(offers) if offers else EMPTY),
            "reserved_resources": {role: flatten(each) for role, each in reserved.items()},
            "unreserved_resources": self._flatten(unreserved_of(agent)),
            "active": agent.is_active and listing.is_connected(agent),
            "deactivated": not agent.is_active,
            "version": MESOS_VERSION,
            "capabilities": AGENT_CAPABILITIES,
        }
        if agent.drain:
            record["drain_info"] = drain_info_of(agent)
            record["estimated_drain_start_time_seconds"] = agent.drain.began_ns / SECOND_NS
        return record

    def full_agent(self, agent: Agent) -> Json:
        """Return an agent as `/slaves` lists it, with its resources also as Resource messages."""
        by_role: dict[str, list[Json]] = {}
        for resource in self._messages.total_resources(agent):
            by_role.setdefault(resource["role"], []).append(resource)
        return self.agent(agent) | {
            "unreserved_resources_full": by_role.pop("*", []),
            "reserved_resources_full": by_role,
            "used_resources_full": self._messages.allocated_resources(agent),
            "offered_resources_full": self._messages.offered_resources(agent),
        }

    def framework_summary(self, framework: Framework) -> Json:
        info = framework_info_of(self._listing, framework)
        offered = _offered(self._listing.offers_by_framework.get(framework.id, []))
        return {
            "id": framework.id,
            "name": info["name"],
            "used_resources": flatten(self._used(framework)),
            "offered_resources": flatten(offered),
            "capabilities": [each["type"] for each in info.get("capabilities", ()) if each],
            "hostname": info.get("hostname", ""),
            "webui_url": info.get("webui_url", ""),
            "active": framework.is_connected,
            "connected": framework.is_connected,
            "recovered": False,
        }

    def framework(self, framework: Framework) -> Json:
        listing = self._listing
        info, tasks = framework_info_of(listing, framework), listing.tasks_of(framework)
        offers = listing.offers_by_framework.get(framework.id, [])
        record = self.framework_summary(framework) | {
            "user": info["user"],
            # The native timeout has a minimum, and is finite.
            "failover_timeout": min(
                info.get("failover_timeout", 0.0), framework.failover_timeout_ns / SECOND_NS
            ),
            "checkpoint": info.get("checkpoint", False),
            "registered_time": framework.subscribed_ns / SECOND_NS,
            "unregistered_time": framework.removed_ns / SECOND_NS,
            "resources": flatten(_sum_scalars(self._used(framework), _offered(offers))),
            "tasks": list(map(self._tasks.of, tasks.active)),
            "unreachable_tasks": list(map(self._tasks.of, tasks.unreachable)),
            "completed_tasks": list(map(self._tasks.of, tasks.completed)),
            "offers": list(map(_offer, offers)),
            "executors": list(map(self._executor, tasks.executors)),
        }
        if "MULTI_ROLE" in record["capabilities"]:
            record["roles"] = info.get("roles", [])
        else:
            record["role"] = info.get("role", "*")
        if "principal" in info:
            record["principal"] = info["principal"]
        return record | _unwrap_labels(info)

    def _executor(self, executor: Task) -> Json:
        info = executor_info_of(self._listing, executor)
        return {
            "executor_id": info["executor_id"]["value"],
            "name": info.get("name", ""),
            "framework_id": executor.framework_id,
            "command": {"argv": [], "uris": []} | _rename_arguments(info.get("command", {})),
            "resources": self._flatten(executor.resources),
            "role": executor.role,
            "type": info.get("type", "CUSTOM"),
            "slave_id": executor.agent_id,
        } | _unwrap_labels(info)

    def _used(self, framework: Framework) -> Resources:
        used: dict[str, int] = {}
        for role, amounts in framework.allocated.items():
            if self._listing.sees(role):
                charge(used, amounts)
        return Resources(used)


def _offered(offers: list[OfferView]) -> Resources:
    """Return the sum of offers. That of several agents has no ports, which would overlap."""
    if len({offer.agent_id for offer in offers}) > 1:
        return _sum_scalars(*(offer.resources for offer in offers))
    return sum_resources(offer.resources for offer in offers)


def _sum_scalars(*parts: Resources) -> Resources:
    total: dict[str, int] = {}
    for part in parts:
        charge(total, part.scalars)
    return Resources(total)


def _offer(offer: OfferView) -> Json:
    return {
        "id": offer.offer_id,
        "framework_id": offer.framework_id,
        "allocation_info": {"role": offer.role},
        "slave_id": offer.agent_id,
        "resources": flatten(offer.resources),
    }


def _unwrap_labels(message: Json) -> dict[str, Any]:
    """The legacy endpoints give labels as a bare list."""
    return {"labels": message["labels"].get("labels", [])} if "labels" in message else {}


def _rename_arguments(command: Json) -> Json:
    return {"argv" if name == "arguments" else name: value for name, value in command.items()}
