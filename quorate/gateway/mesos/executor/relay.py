"""Relays calls and events between a Mesos executor and the agent's native executor socket."""

import asyncio
import base64
from collections import deque
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Protocol

import msgspec

from protocol.messages.executor import (
    ExecutorAcknowledge,
    ExecutorMessage,
    ExecutorNote,
    ExecutorStatus,
    ExecutorSubscribed,
    KillInExecutor,
    LaunchInExecutor,
    ShutdownExecutor,
)
from protocol.messages.values import TaskDescription, TaskState
from protocol.model.task import is_ended
from quorate.gateway.mesos.executor.launch import GroupMarker, Setup
from quorate.gateway.mesos.executor.statuses import read_status, validate_status
from schedulers.executor_session import ExecutorSession

Message = dict[str, Any]

MESSAGE_BYTES_MAX = 256 << 10  # The master's limit on a framework message.
WAITING_BYTES_MAX = 8 << 20  # Framework messages that wait for the executor's subscription.
# Beyond these bounds on one task's unacknowledged updates, the response to an update waits.
UNACKNOWLEDGED_MAX, UNACKNOWLEDGED_BYTES_MAX = 1024, 4 << 20
UUIDS_MAX = 4096  # The latest updates that are remembered, to detect retransmissions.


class Subscriber(Protocol):
    """The event stream of the executor's current subscription."""

    def send(self, event: Message) -> None: ...
    def close(self) -> None: ...


@dataclass(slots=True)
class _Task:
    """A task that has no terminal status yet."""

    launch: int
    info: Message
    group: GroupMarker | None
    is_delivered: bool = False
    is_reported: bool = False


@dataclass(slots=True)
class _Updates:
    """The sequence number, uuid and data size of each unacknowledged update of one launch."""

    task_id: str
    waiting: deque[tuple[int, str, int]] = field(default_factory=deque)


class Relay:
    """The state of one executor. `setup` completes when the agent has accepted the shim."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        self.session = ExecutorSession(self._handle, environment)
        self.setup: asyncio.Future[Setup] = asyncio.get_running_loop().create_future()
        self.subscriber: Subscriber | None = None
        self.has_subscribed = False
        self.is_shutting_down = asyncio.Event()
        # The sandbox's name ends with the launch number, from which container ids are derived.
        self._container_id = f"launch-{environment['QUORATE_SANDBOX'].rpartition('.')[2]}"
        self._tasks: dict[str, _Task] = {}  # By Mesos task id.
        self._updates: dict[int, _Updates] = {}
        self._is_acknowledged: dict[str, bool] = {}  # By uuid, oldest first.
        self._messages: list[bytes] = []

    def subscribe(self, subscriber: Subscriber, arguments: Message) -> None:
        """Replace the subscription, and send the events that the executor has not received."""
        if self.subscriber is not None:
            self.subscriber.close()
        self.subscriber, self.has_subscribed = subscriber, True
        infos = msgspec.structs.asdict(self.setup.result())
        self._emit("SUBSCRIBED", {**infos, "container_id": {"value": self._container_id}})
        for update in arguments.get("unacknowledged_updates", ()):
            try:
                self._record(update["status"])
            except ValueError:
                continue  # The update was also refused when the executor first sent it.
        known = {each["task_id"]["value"] for each in arguments.get("unacknowledged_tasks", ())}
        for task_id, task in tuple(self._tasks.items()):
            if task.is_delivered and not task.is_reported and task_id not in known:
                self._end(task, "TASK_DROPPED", "the executor resubscribed without the task")
        if self.is_shutting_down.is_set():
            self._emit("SHUTDOWN")
            return
        self._deliver_tasks()
        messages, self._messages = self._messages, []
        for content in messages:
            self._deliver_message(content)

    def unsubscribe(self, subscriber: Subscriber) -> None:
        if self.subscriber is subscriber:
            self.subscriber = None

    async def update(self, status: Message) -> None:
        """Forward a status, and wait while the task's scheduler is far behind.

        Raises: ValueError if the status is invalid or too large.
        """
        launch = self._record(status)
        if updates := self._updates.get(launch):
            is_large = sum(size for _, _, size in updates.waiting) > UNACKNOWLEDGED_BYTES_MAX
            count = len(updates.waiting)
            await self.session.drain(launch, count - 1 if is_large else UNACKNOWLEDGED_MAX)

    def send_message(self, data: str) -> None:
        """Forward a framework message. Raises: ValueError if it is too large."""
        content = base64.b64decode(data)
        if len(content) > MESSAGE_BYTES_MAX:
            text = f"the message has {len(content)} bytes, at most {MESSAGE_BYTES_MAX} are allowed"
            raise ValueError(text)
        self.session.send(ExecutorNote(content))

    def shut_down(self) -> None:
        if not self.is_shutting_down.is_set():
            self.is_shutting_down.set()
            self._emit("SHUTDOWN")

    def _record(self, status: Message) -> int:
        """Queue a new status and return its launch. Any other status is dropped and yields 0."""
        validate_status(status)
        task_id, uuid = status["task_id"]["value"], status["uuid"]
        task = self._tasks.get(task_id)
        if uuid in self._is_acknowledged or task is None or not task.is_delivered:
            if self._is_acknowledged.get(uuid, True):
                self._emit("ACKNOWLEDGED", {"task_id": {"value": task_id}, "uuid": uuid})
            return 0
        native = read_status(task.launch, status)
        sequence = self.session.report(native)
        updates = self._updates.setdefault(task.launch, _Updates(task_id))
        updates.waiting.append((sequence, uuid, len(native.data)))
        self._is_acknowledged[uuid] = False
        if len(self._is_acknowledged) > UUIDS_MAX:
            del self._is_acknowledged[next(iter(self._is_acknowledged))]
        task.is_reported = True
        if is_ended(native.state):
            del self._tasks[task_id]
        return task.launch

    def _handle(self, message: ExecutorMessage) -> None:
        match message:
            case ExecutorSubscribed() if not self.setup.done():
                self.setup.set_result(msgspec.json.decode(message.data, type=Setup))
            case LaunchInExecutor(launch, description):
                self._add_task(launch, description)
            case KillInExecutor(launch):
                self._kill(launch)
            case ExecutorAcknowledge(launch, sequence):
                self._acknowledge(launch, sequence)
            case ExecutorNote(content):
                self._deliver_message(content)
            case ShutdownExecutor():
                self.shut_down()

    def _add_task(self, launch: int, description: TaskDescription) -> None:
        try:
            info = msgspec.json.decode(description.opaque, type=Message)
            task_id, marker = info["task_id"]["value"], description.execution.data
            group = msgspec.json.decode(marker, type=GroupMarker) if marker else None
            error = f"the executor already has a task {task_id}" if task_id in self._tasks else ""
        except (msgspec.MsgspecError, KeyError, TypeError):
            error = "a Mesos executor can run only tasks that were launched through the Mesos API"
        if error:
            self.session.report(ExecutorStatus(launch, 0, TaskState.FAILED, error))
        else:
            self._tasks[task_id] = _Task(launch, info, group)
            self._deliver_tasks()

    def _deliver_tasks(self) -> None:
        """Send the waiting tasks to the executor. A group waits until it is complete."""
        if self.subscriber is None:
            return
        groups: dict[GroupMarker, list[_Task]] = {}
        for task in self._tasks.values():
            if task.is_delivered:
                continue
            if task.group is None:
                task.is_delivered = True
                self._emit("LAUNCH", {"task": task.info})
                continue
            members = groups.setdefault(task.group, [])
            members.append(task)
            if len(members) == task.group.size:
                for member in members:
                    member.is_delivered = True
                infos = [member.info for member in groups.pop(task.group)]
                self._emit("LAUNCH_GROUP", {"task_group": {"tasks": infos}})

    def _kill(self, launch: int) -> None:
        """Forward a kill. The agent repeats it until the task ends."""
        task = next((each for each in self._tasks.values() if each.launch == launch), None)
        if task is None:
            return
        if task.is_delivered:
            self._emit("KILL", {"task_id": task.info["task_id"]})
            return
        for each in tuple(self._tasks.values()):
            if each is task or (task.group is not None and each.group == task.group):
                self._end(each, "TASK_KILLED", "killed before it was delivered to its executor")

    def _end(self, task: _Task, state: str, message: str) -> None:
        """Report a terminal status in place of the executor."""
        del self._tasks[task.info["task_id"]["value"]]
        status = {"state": state, "source": "SOURCE_AGENT", "message": message}
        if state == "TASK_KILLED":
            status["reason"] = "REASON_TASK_KILLED_DURING_LAUNCH"
        self.session.report(read_status(task.launch, status))

    def _acknowledge(self, launch: int, sequence: int) -> None:
        updates = self._updates.get(launch)
        if updates is None:
            return
        while updates.waiting and updates.waiting[0][0] <= sequence:
            _, uuid, _ = updates.waiting.popleft()
            if uuid in self._is_acknowledged:
                self._is_acknowledged[uuid] = True
            self._emit("ACKNOWLEDGED", {"task_id": {"value": updates.task_id}, "uuid": uuid})
        if not updates.waiting:
            del self._updates[launch]

    def _deliver_message(self, content: bytes) -> None:
        if self.subscriber is not None:
            self._emit("MESSAGE", {"data": base64.b64encode(content).decode()})
        elif sum(64 + len(each) for each in self._messages) < WAITING_BYTES_MAX:
            self._messages.append(content)

    def _emit(self, kind: str, body: Message | None = None) -> None:
        if self.subscriber is not None:
            self.subscriber.send({"type": kind, kind.lower(): body} if body else {"type": kind})
