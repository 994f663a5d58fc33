"""The v1 messages that describe agents, frameworks, executors and tasks to operators."""

from collections.abc import Iterable
from functools import cache

from master.core.records import Agent, Framework, Task
from protocol.messages.operator import OfferView
from protocol.messages.values import TaskState
from protocol.model.ids import AgentId, task_key
from protocol.resources import EMPTY, Resources, sum_resources
from quorate.gateway.call import Json
from quorate.gateway.mesos.operator.listing import Listing, http_address_of, pid_of
from quorate.gateway.mesos.operator.originals import (
    checked_status,
    details_of,
    executor_info_of,
    framework_info_of,
)
from quorate.gateway.mesos.translation.agents import split_address, write_agent_info
from quorate.gateway.mesos.translation.resources import (
    ResourceFormat,
    write_resources,
    write_volume,
    write_with_reservations,
)
from quorate.gateway.mesos.translation.statuses import write_status
from quorate.gateway.mesos.translation.tasks import executor_id_of, task_id_of
from quorate.gateway.mesos.translation.values import write_id
from quorate.gateway.mesos.version import MESOS_VERSION

AGENT_CAPABILITIES = (
    *("MULTI_ROLE", "HIERARCHICAL_ROLE", "RESERVATION_REFINEMENT", "RESIZE_VOLUME"),
    *("AGENT_OPERATION_FEEDBACK", "AGENT_DRAINING", "TASK_RESOURCE_LIMITS"),
)


class Messages:
    """Builds the messages of one listing. They share parts, so a caller must not change them."""

    def __init__(self, listing: Listing) -> None:
        self._listing, self._state = listing, listing.state
        allows = listing.rights.allows
        self._has_secrets = cache(lambda role: allows("run", role) or allows("exec", role))
        self._unreserved = cache(_write_allocated)

    def get_state(self) -> Json:
        names = ("get_tasks", "get_executors", "get_frameworks", "get_agents")
        return {name: getattr(self, name)() for name in names}

    def get_tasks(self) -> Json:
        lists = list(map(self._listing.tasks_of, self._listing.frameworks()))
        return _present(
            tasks=[self.task(task) for each in lists for task in each.active],
            unreachable_tasks=[self.task(task) for each in lists for task in each.unreachable],
            completed_tasks=[self.task(task) for each in lists for task in each.completed],
        )

    def get_executors(self) -> Json:
        listing = self._listing
        executors = [
            {"executor_info": executor_info_of(listing, each), "agent_id": write_id(each.agent_id)}
            for framework in listing.frameworks()
            for each in listing.tasks_of(framework).executors
        ]
        return _present(executors=executors)

    def get_frameworks(self) -> Json:
        listed = self._listing.frameworks()
        return _present(
            frameworks=[self.framework(each) for each in listed if not each.is_removed],
            completed_frameworks=[self.framework(each) for each in listed if each.is_removed],
        )

    def get_agents(self) -> Json:
        return _present(agents=list(map(self.agent, self._listing.agents())))

    def task(self, task: Task) -> Json:
        description, status = task.description, self.status(task)
        message = {
            "name": description.name,
            "task_id": status["task_id"],
            "framework_id": write_id(task.framework_id),
            "agent_id": write_id(task.agent_id),
            "state": status["state"],
        }
        if resources := self._allocated(task.agent_id, task.role, [task]):
            message["resources"] = resources
        if "executor_id" in status:
            message["executor_id"] = status["executor_id"]
        if task.status.state is not TaskState.STAGING:
            message["statuses"] = [status]
            message["status_update_state"] = status["state"]
        if user := description.user or self._state.frameworks[task.framework_id].user:
            message["user"] = user
        return message | self.details(task)

    def details(self, task: Task) -> Json:
        return details_of(task.description, has_secrets=self._has_secrets(task.role))

    def status(self, task: Task) -> Json:
        """Return a task's latest status, without its data, as Mesos lists it."""
        description, agent = task.description, self._state.agents.get(task.agent_id)
        status = write_status(
            checked_status(task.status),
            task_id_of(description),
            executor_id_of(description) if description.execution.executor else "",
            split_address(agent.address)[0] if agent else "",
            self.container_launch(task),
        )
        status.pop("data", None)
        return status

    def container_launch(self, task: Task) -> int:
        """Return the launch number of the container that a task runs in."""
        if not (name := task.description.execution.executor):
            return task.launch
        executor = self._state.tasks.get(task_key(task.framework_id, name))
        return executor.launch if executor else task.launch

    def framework(self, framework: Framework) -> Json:
        listing = self._listing
        offers = list(map(self._offer, listing.offers_by_framework.get(framework.id, ())))
        allocated = [
            resource
            for role, amounts in framework.allocated.items()
            if listing.sees(role)
            for resource in _write_allocated(Resources(amounts), role)
        ]
        return {
            "framework_info": framework_info_of(listing, framework),
            "active": framework.is_connected,
            "connected": framework.is_connected,
            "recovered": False,
            "registered_time": _time(framework.subscribed_ns),
        } | _present(
            unregistered_time=_time(framework.removed_ns) if framework.is_removed else None,
            offers=offers,
            allocated_resources=allocated,
            offered_resources=[each for offer in offers for each in offer.get("resources", ())],
        )

    def agent(self, agent: Agent) -> Json:
        total, port = self.total_resources(agent), http_address_of(agent)[1]
        return {
            "agent_info": write_agent_info(agent.id, agent.hostname, port, agent.attributes, total),
            "active": agent.is_active and self._listing.is_connected(agent),
            "deactivated": not agent.is_active,
            "version": MESOS_VERSION,
            "pid": pid_of(agent),
            "registered_time": _time(agent.registered_ns),
            "capabilities": [{"type": name} for name in AGENT_CAPABILITIES],
        } | _present(
            total_resources=total,
            allocated_resources=self.allocated_resources(agent),
            offered_resources=self.offered_resources(agent),
            drain_info=drain_info_of(agent),
            estimated_drain_start_time=agent.drain and _time(agent.drain.began_ns),
        )

    def total_resources(self, agent: Agent) -> list[Json]:
        """Return an agent's resources, without the reservations of hidden roles."""
        listed = write_resources(unreserved_of(agent))
        for reservation in self._listing.reservations_of(agent):
            volumes = [
                each for each in agent.volumes.values() if each.reservation == reservation.id
            ]
            rest = reservation.resources - sum_resources(each.held for each in volumes)
            listed += write_resources(rest, reservation=reservation.id, known=agent.reservations)
            listed += [
                write_volume(each.to_wire(reservation.role), agent.reservations) for each in volumes
            ]
        return listed

    def allocated_resources(self, agent: Agent) -> list[Json]:
        by_role: dict[str, list[Task]] = {}
        for task in map(self._state.tasks.__getitem__, agent.tasks):
            if self._listing.sees(task.role) and not task.is_revocable:
                by_role.setdefault(task.role, []).append(task)
        return [each for pair in by_role.items() for each in self._allocated(agent.id, *pair)]

    def offered_resources(self, agent: Agent) -> list[Json]:
        offers = self._listing.offers_by_agent.get(agent.id, ())
        return [each for offer in offers for each in _write_offered(offer)]

    def _allocated(self, agent_id: str, role: str, tasks: list[Task]) -> list[Json]:
        total = tasks[0].resources if len(tasks) == 1 else _sum(tasks)
        reserved: dict[str, Resources] = {}
        for task in tasks:
            for draw in task.draws:
                reserved[draw.reservation] = reserved.get(draw.reservation, EMPTY) + draw.resources
        if not reserved and not tasks[0].is_revocable:
            return self._unreserved(total, role)
        agent = self._state.agents.get(AgentId(agent_id))
        form = ResourceFormat(role, is_revocable=tasks[0].is_revocable)
        return write_with_reservations(total, reserved, agent.reservations if agent else {}, form)

    def _offer(self, offer: OfferView) -> Json:
        return {
            "id": write_id(offer.offer_id),
            "framework_id": write_id(offer.framework_id),
            "agent_id": write_id(offer.agent_id),
            "hostname": offer.hostname,
            "allocation_info": {"role": offer.role},
        } | _present(resources=_write_offered(offer))


def unreserved_of(agent: Agent) -> Resources:
    if not agent.reservations:
        return agent.total
    return agent.total - sum_resources(each.resources for each in agent.reservations.values())


def drain_info_of(agent: Agent) -> Json | None:
    if (drain := agent.drain) is None:
        return None
    grace = _present(max_grace_period=drain.grace_ns and _time(drain.grace_ns))
    config = {"mark_gone": drain.marks_gone, **grace}
    return {"state": "DRAINING" if agent.tasks else "DRAINED", "config": config}


def _sum(tasks: Iterable[Task]) -> Resources:
    return sum_resources(task.resources for task in tasks)


def _write_allocated(resources: Resources, role: str) -> list[Json]:
    return write_resources(resources, ResourceFormat(role))


def _write_offered(offer: OfferView) -> list[Json]:
    form = ResourceFormat(offer.role, is_revocable=offer.is_revocable)
    return write_resources(offer.resources, form)


def _time(nanoseconds: int) -> Json:
    return {"nanoseconds": nanoseconds}


def _present(**fields: object) -> Json:
    """Return the fields that have a value, because v1 JSON omits empty lists."""
    return {name: value for name, value in fields.items() if value}
