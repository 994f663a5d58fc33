"""The event stream of the call SUBSCRIBE, which follows the gateway's mirror of the state."""

import structlog

from master.core import events as logged
from master.core.acl.rights import ANY_RULE
from master.core.records import Task
from master.core.views.explain_task import find_launch
from protocol.model.ids import AgentId, FrameworkId, TaskId
from quorate.gateway.call import Call, Json
from quorate.gateway.mesos.operator.listing import Listing, is_executor, without_collections
from quorate.gateway.mesos.operator.messages import Messages
from quorate.gateway.mesos.operator.originals import framework_info_of
from quorate.gateway.mesos.translation.values import write_id
from quorate.gateway.mesos.wire.streams import HEARTBEAT, HEARTBEAT_S, RecordStream
from schedulers.sdk.http.errors import unavailable

SUBSCRIBERS_MAX = 100  # Each one translates every event, on the loop that serves the schedulers.

log = structlog.get_logger()


async def subscribe(call: Call, media_type: str) -> RecordStream:
    """Return a stream of the state and then of every later change, without a gap or a repeat."""
    listing, observers = await Listing.current(call), call.gateway.mirror.observers
    if sum(isinstance(each, Subscription) for each in observers) >= SUBSCRIBERS_MAX:
        raise unavailable(f"this gateway already has {SUBSCRIBERS_MAX} subscribers")
    stream = RecordStream(media_type, "master.Event")
    with without_collections():
        state = Messages(listing).get_state()
        stream.send(_event("SUBSCRIBED", get_state=state, heartbeat_interval_seconds=HEARTBEAT_S))
    stream.send(HEARTBEAT)
    subscription = Subscription(call, listing, stream)
    observers[subscription] = None
    stream.on_end(lambda: observers.pop(subscription))
    return stream


class Subscription:
    """Translates the events that one principal may see."""

    def __init__(self, call: Call, listing: Listing, stream: RecordStream) -> None:
        self._call, self._stream = call, stream
        self._agents = {agent.id for agent in listing.agents()}
        self._frameworks = {each.id for each in listing.frameworks() if not each.is_removed}
        self._listing, self._messages = listing, Messages(listing)

    def on_event(self, event: logged.Event) -> None:
        if not self._stream.is_open:
            return
        if self._listing.rights is not self._call.rights:  # A new log entry may have new rules.
            self._listing = Listing(self._call)
            self._messages = Messages(self._listing)
        try:
            if self._has_lost_access(event):
                self._stream.close()
            elif message := self._translate(event):
                self._stream.send(message)
        except Exception:  # The mirror and the other subscribers must go on.
            log.exception("closing an operator's event stream", kind=type(event).__name__)
            self._stream.close()

    def on_gap(self) -> None:
        self._stream.close()  # The client subscribes again and gets the whole state.

    def _has_lost_access(self, event: logged.Event) -> bool:
        if isinstance(event, logged.UserRemoved) and event.name == self._call.principal:
            return True
        return self._listing.rights.require(ANY_RULE) is not None

    def _translate(self, event: logged.Event) -> Json | None:
        match event:
            case logged.TaskLaunched():
                task = self._find_task(event.framework_id, event.description.task_id)
                return (
                    None if task is None else _event("TASK_ADDED", task=self._messages.task(task))
                )
            case logged.TaskUpdated():
                task = self._find_task(event.status.framework_id, event.status.task_id)
                return None if task is None else self._on_status(task)
            case (
                logged.FrameworkSubscribed()
                | logged.FrameworkDisconnected()
                | logged.FrameworkLeft()
                | logged.FrameworkRemoved()
                | logged.RolesSet()
            ):
                return self._on_framework(FrameworkId(event.framework_id))
            case logged.AgentAdmitted() if event.agent_id not in self._agents:
                agent = self._listing.state.agents[AgentId(event.agent_id)]
                self._agents.add(agent.id)
                return _event("AGENT_ADDED", agent=self._messages.agent(agent))
            case logged.AgentUnreachable() | logged.AgentRemoved() if (
                event.agent_id in self._agents
            ):
                self._agents.remove(AgentId(event.agent_id))
                return _event("AGENT_REMOVED", agent_id=write_id(event.agent_id))
        return None

    def _find_task(self, framework_id: str, task_id: str) -> Task | None:
        task = find_launch(self._listing.state, FrameworkId(framework_id), TaskId(task_id))
        return task if task and self._listing.sees(task.role) and not is_executor(task) else None

    def _on_status(self, task: Task) -> Json:
        status, owner = self._messages.status(task), write_id(task.framework_id)
        return _event("TASK_UPDATED", framework_id=owner, status=status, state=status["state"])

    def _on_framework(self, framework_id: FrameworkId) -> Json | None:
        framework = self._listing.state.frameworks.get(framework_id)
        if framework is None or not self._listing.sees_framework(framework):
            return None
        if framework.is_removed:
            self._frameworks.discard(framework_id)
            info = framework_info_of(self._listing, framework)
            return _event("FRAMEWORK_REMOVED", framework_info=info)
        kind = "FRAMEWORK_UPDATED" if framework_id in self._frameworks else "FRAMEWORK_ADDED"
        self._frameworks.add(framework_id)
        return _event(kind, framework=self._messages.framework(framework))


def _event(kind: str, **fields: object) -> Json:
    return {"type": kind, kind.lower(): fields}
