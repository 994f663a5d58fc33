"""Deliver status updates as Mesos does: in order, with one unacknowledged update per task."""

import asyncio
import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field, replace

from master.core.tasks.status_updates import ACKNOWLEDGED_MAX
from protocol.messages.framework import Acknowledge, Acknowledgement
from protocol.messages.values import TaskReason, TaskState, TaskStatus
from protocol.model.task import is_ended
from quorate.gateway.mesos.scheduler.client import Client
from quorate.gateway.mesos.scheduler.task_table import TaskEntry, TaskTable
from quorate.gateway.mesos.translation.checks import write_check_status
from quorate.gateway.mesos.translation.ids import is_executor_id
from quorate.gateway.mesos.translation.statuses import (
    MASTER,
    PARTITION_STATES,
    write_status,
    write_wait_status,
)
from quorate.gateway.mesos.translation.values import Message, write_id

BATCH_S = 0.02  # Acknowledgements collect for this long, so that they share a log entry.
FINISHED_MAX = 10_000  # Ended launches whose retransmissions are recognized.
AGENT_LOSSES = (TaskReason.AGENT_UNREACHABLE, TaskReason.AGENT_GONE, TaskReason.AGENT_REMOVED)


@dataclass(slots=True)
class _Queue:
    """The updates of one launch. The client has received the first of `waiting`."""

    entry: TaskEntry
    waiting: deque[TaskStatus] = field(default_factory=deque)
    acknowledged: int = 0


class Updates:
    """The masters retransmit and bound unacknowledged updates, so nothing here is durable."""

    def __init__(
        self,
        client: Client,
        table: TaskTable,
        notify: Callable[[Acknowledge], None],
        agent_ip: Callable[[str], str],
    ) -> None:
        self._client, self._table, self._notify, self._agent_ip = client, table, notify, agent_ip
        self._queues: dict[int, _Queue] = {}  # By launch number.
        self._finished: dict[int, None] = {}
        self._acknowledgements: dict[int, Acknowledgement] = {}
        self._lost_agents: set[str] = set()

    def receive(self, status: TaskStatus) -> None:
        if status.sequence and status.launch in self._finished:
            self._confirm(status)
            return
        queue = self._queues.get(status.launch)
        is_new = queue is None or not queue.waiting or status.sequence > queue.waiting[-1].sequence
        entry = self._table.observe(status) if is_new or queue is None else queue.entry
        if is_executor_id(status.task_id):
            self._receive_for_executor(status, entry)
        elif status.sequence:
            self._enqueue(self._queues.setdefault(status.launch, _Queue(entry)), status)
        else:
            if queue and queue.waiting:  # The answer must not be ahead of the updates.
                status = replace(queue.waiting[0], sequence=0, reason=TaskReason.RECONCILIATION)
            elif status.state in (TaskState.FAILED, TaskState.KILLED):  # It may carry the cause.
                status = replace(status, reason=TaskReason.RECONCILIATION)
            self._send(status, entry)
        if status.sequence:
            self._track_agent(status)

    def acknowledge(self, launch: int, sequence: int) -> None:
        """Handle the client's acknowledgement. Any but that of the current update is ignored."""
        queue = self._queues.get(launch)
        if queue and queue.waiting and queue.waiting[0].sequence == sequence:
            self._advance(queue)
            self._deliver(queue)

    def report(self, task_id: str, agent_id: str, state: str, reason: str, text: str) -> None:
        """Send a status for a task that was not launched."""
        if state in PARTITION_STATES and not self._client.has("PARTITION_AWARE"):
            state = "TASK_LOST"
        status: Message = {"task_id": write_id(task_id), "state": state, "source": MASTER}
        status |= {"reason": reason, "message": text, "timestamp": time.time()}
        status |= {"agent_id": write_id(agent_id)} if agent_id else {}
        self._client.send("UPDATE", {"status": status})

    def flush(self) -> None:
        """Send the collected acknowledgements to the leader."""
        listed, self._acknowledgements = tuple(self._acknowledgements.values()), {}
        for start in range(0, len(listed), ACKNOWLEDGED_MAX):
            self._notify(Acknowledge(listed[start : start + ACKNOWLEDGED_MAX]))

    def _enqueue(self, queue: _Queue, status: TaskStatus) -> None:
        if status.sequence <= queue.acknowledged:
            self._confirm(status)
        elif not queue.waiting or status.sequence > queue.waiting[-1].sequence:
            queue.waiting.append(status)
            if len(queue.waiting) == 1:
                self._deliver(queue)
        elif status.sequence == queue.waiting[0].sequence:
            self._deliver(queue)

    def _deliver(self, queue: _Queue) -> None:
        while queue.waiting and self._is_hidden(queue.waiting[0]):
            self._advance(queue)
        if queue.waiting:
            self._send(queue.waiting[0], queue.entry)

    def _advance(self, queue: _Queue) -> None:
        status = queue.waiting.popleft()
        queue.acknowledged = status.sequence
        self._confirm(status)
        if is_ended(status.state):
            del self._queues[status.launch]
            self._finish(status)

    def _finish(self, status: TaskStatus) -> None:
        self._finished[status.launch] = None
        if len(self._finished) > FINISHED_MAX:
            del self._finished[next(iter(self._finished))]

    def _is_hidden(self, status: TaskStatus) -> bool:
        if status.reason is TaskReason.CHECKED and not (status.health or status.readiness):
            return True  # Mesos sends no update for a check that has no verdict yet.
        return status.state is TaskState.KILLING and not self._client.has("TASK_KILLING_STATE")

    def _send(self, status: TaskStatus, entry: TaskEntry) -> None:
        if self._is_hidden(status):
            status = replace(status, state=TaskState.RUNNING)
        executor = self._table.get(entry.executor)
        message = write_status(
            status,
            entry.mesos_id,
            entry.executor_id,
            self._agent_ip(status.agent_id),
            executor.launch if executor else 0,
            is_partition_aware=self._client.has("PARTITION_AWARE"),
        )
        if entry.check_type:
            message["check_status"] = write_check_status(entry.check_type, status.readiness)
            if status.reason is TaskReason.CHECKED and "healthy" not in message:
                message["reason"] = "REASON_TASK_CHECK_STATUS_UPDATED"
        self._client.send("UPDATE", {"status": message})

    def _receive_for_executor(self, status: TaskStatus, entry: TaskEntry) -> None:
        """An executor is not a task in Mesos, and only its end is an event."""
        if not status.sequence:
            return
        self._confirm(status)
        if is_ended(status.state):
            self._finish(status)
            failure = {"agent_id": write_id(status.agent_id), "status": write_wait_status(status)}
            self._client.send("FAILURE", failure | {"executor_id": write_id(entry.mesos_id)})
        elif status.state is TaskState.KILLING:
            self._table.retire_executor(entry)

    def _track_agent(self, status: TaskStatus) -> None:
        if status.reason not in AGENT_LOSSES:
            if status.reason is TaskReason.AGENT_RETURNED:
                self._lost_agents.discard(status.agent_id)
        elif status.agent_id not in self._lost_agents:
            self._lost_agents.add(status.agent_id)
            self._client.send("FAILURE", {"agent_id": write_id(status.agent_id)})

    def _confirm(self, status: TaskStatus) -> None:
        if not self._acknowledgements:
            asyncio.get_running_loop().call_later(BATCH_S, self.flush)
        before = self._acknowledgements.get(status.launch)
        if before is None or before.sequence < status.sequence:
            confirmation = Acknowledgement(status.task_id, status.launch, status.sequence)
            self._acknowledgements[status.launch] = confirmation
