"""The legacy JSON of tasks.

`/state` lists every task of the cluster. Structs and shared, encoded parts make it about twice as
fast as dictionaries do.
"""

from functools import cache

import msgspec

from master.core.records import Task
from protocol.messages.values import TaskState, Verdict
from protocol.model.ids import AgentId
from quorate.gateway.call import Json
from quorate.gateway.mesos.legacy.resources import EncodedResources
from quorate.gateway.mesos.operator.listing import Listing
from quorate.gateway.mesos.operator.messages import Messages
from quorate.gateway.mesos.operator.originals import state_of
from quorate.gateway.mesos.translation.agents import split_address
from quorate.gateway.mesos.translation.statuses import container_id_of
from quorate.gateway.mesos.translation.tasks import executor_id_of, task_id_of
from quorate.gateway.mesos.translation.values import SECOND_NS


class Id(msgspec.Struct, gc=False):
    value: str


class ContainerStatus(msgspec.Struct, gc=False):
    container_id: Id
    network_infos: msgspec.Raw


class Status(msgspec.Struct, omit_defaults=True, gc=False):
    state: str
    timestamp: float
    container_status: ContainerStatus
    healthy: bool | None = None
    labels: list[Json] | None = None


class TaskRecord(msgspec.Struct, omit_defaults=True, gc=False):
    id: str
    name: str
    framework_id: str
    executor_id: str
    slave_id: str
    state: str
    resources: msgspec.Raw
    role: str
    statuses: tuple[Status, ...]
    user: str = ""
    labels: list[Json] | None = None
    discovery: Json | None = None
    container: Json | None = None
    health_check: Json | None = None
    kill_policy: Json | None = None


class TaskRecords:
    """Builds the records of the tasks of one listing."""

    def __init__(self, listing: Listing) -> None:
        self._state, self._messages = listing.state, Messages(listing)
        self._resources, self._networks_of = EncodedResources(), cache(self._encode_networks)

    def of(self, task: Task) -> TaskRecord:
        description, state = task.description, state_of(task.status)
        record = TaskRecord(
            task_id_of(description),
            description.name,
            task.framework_id,
            executor_id_of(description) if description.execution.executor else "",
            task.agent_id,
            state,
            self._resources.of(description.resources),
            task.role,
            () if task.status.state is TaskState.STAGING else (self._status(task, state),),
            description.user or self._state.frameworks[task.framework_id].user,
        )
        for name, value in self._messages.details(task).items():
            setattr(record, name, value.get("labels") if name == "labels" else value)
        return record

    def _status(self, task: Task, state: str) -> Status:
        status, container_id = task.status, container_id_of(self._messages.container_launch(task))
        container = ContainerStatus(Id(container_id), self._networks_of(task.agent_id))
        record = Status(state, status.stamp_ns / SECOND_NS, container)
        if status.labels or b'"healthy"' in status.opaque:
            full = self._messages.status(task)
            record.healthy, record.labels = (
                full.get("healthy"),
                full.get("labels", {}).get("labels"),
            )
        elif status.health is not Verdict.UNKNOWN:
            record.healthy = status.health is Verdict.PASSING
        return record

    def _encode_networks(self, agent_id: AgentId) -> msgspec.Raw:
        if (agent := self._state.agents.get(agent_id)) is None:
            return msgspec.Raw(b"[]")
        host = split_address(agent.address)[0]
        address = {"protocol": "IPv6" if ":" in host else "IPv4", "ip_address": host}
        return msgspec.Raw(msgspec.json.encode([{"ip_addresses": [address]}]))
