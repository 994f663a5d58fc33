"""Translates the leading master's messages into commands, and builds registrations."""

from collections.abc import Callable
from dataclasses import replace

import structlog

from agent.checkpoint import CheckpointLoop
from agent.core.deadlines import SetMasterConnected
from agent.core.kills import AcceptKill, KillAll
from agent.core.machine import Command
from agent.core.recovery import JoinCluster
from agent.core.resizes import AcceptResize
from agent.core.state import State
from agent.core.status_updates import AcknowledgeStatus, GetInventory, Inventory
from agent.core.tasks import AcceptLaunch
from agent.core.volumes import KeepVolume, RemoveVolume
from agent.rpc.master_session import Session
from protocol.errors import Overloaded, QuorateError, UnknownMessage
from protocol.messages.agent import (
    AcknowledgeStatuses,
    AgentMessage,
    AgentRegistered,
    KeepVolumes,
    KillTasks,
    LaunchTasks,
    PassedNote,
    RegisterAgent,
    RemoveVolumes,
    ResizeTasks,
    UsageCounted,
)
from protocol.messages.values import TaskStatus
from protocol.model.ids import task_key
from protocol.support.decision import Refused

log = structlog.get_logger()

OVERLOADED_S = 1.0  # Delay before an overloaded agent re-registers, so that the master resends.


class Handlers:
    """Connects the master session to the agent's state machine loop."""

    def __init__(
        self,
        loop: CheckpointLoop,
        session: Session,
        registration: RegisterAgent,
    ) -> None:
        """`registration` is the registration message without tasks and volumes."""
        self._loop = loop
        self._session = session
        self._registration = registration
        self._registrations = 0
        self.on_framework_message: Callable[[int, bytes], None] = lambda executor, content: None
        self.on_registered: Callable[[], None] = lambda: None
        self.on_usage_counted: Callable[[int], None] = lambda number: None
        self.find_address: Callable[[], str] = lambda: registration.address
        session.on_leader = self.register
        session.on_message = self.handle
        session.on_gone = lambda: self._submit(KillAll())
        session.on_led = lambda is_led: self._submit(SetMasterConnected(is_led))

    def register(self) -> None:
        """Register with all tasks, including launches that are still queued for a decision.

        Only the most recently requested registration is sent. An older one could omit the launches
        of a master that led in the meantime, and would reach that master's successor.
        """
        self._registrations += 1
        number = self._registrations

        def done(inventory: Inventory | QuorateError) -> None:
            if number != self._registrations:
                return
            if isinstance(inventory, QuorateError):
                self._session.reregister_after(OVERLOADED_S)
            else:
                whole = replace(
                    self._registration, tasks=inventory.tasks, volumes=inventory.volumes
                )
                self._session.register(replace(whole, address=self.find_address()))

        self._loop.submit(GetInventory(), done)

    def handle(self, message: AgentMessage, size_bytes: int) -> None:
        """Submit the commands for one message from the master.

        Raises: UnknownMessage for a message type that masters do not send.
        """
        match message:
            case LaunchTasks(launches):
                for launch in launches:
                    command = AcceptLaunch(launch, self._session.is_host_stopping)
                    self._submit(command, size_bytes // len(launches))
            case KillTasks(kills):
                for kill in kills:
                    self._submit(AcceptKill(kill))
            case KeepVolumes(volumes):
                for volume in volumes:
                    self._submit(KeepVolume(volume))
            case RemoveVolumes(volumes):
                for volume in volumes:
                    self._submit(RemoveVolume(volume))
            case ResizeTasks(resizes):
                for resize in resizes:
                    self._submit(AcceptResize(resize))
            case PassedNote():
                self._forward_message(message)
            case AcknowledgeStatuses(acknowledgements):
                for acknowledgement in acknowledgements:
                    self._submit(AcknowledgeStatus(acknowledgement))
            case UsageCounted(number):
                self.on_usage_counted(number)
            case AgentRegistered():
                self.on_registered()
                self._submit(JoinCluster(self._session.origin))
                if self._session.is_host_stopping:  # The leader forgets this at a registration.
                    self._session.report_host_shutdown()
                self._send_pending()
            case _:
                raise UnknownMessage(f"{type(message).__name__} from a master")

    def _forward_message(self, note: PassedNote) -> None:
        launch = self._loop.state.live.get(task_key(note.framework_id, note.task_id))
        if launch is not None:
            self.on_framework_message(launch, note.content)

    def _send_pending(self) -> None:
        def done(statuses: tuple[TaskStatus, ...] | QuorateError) -> None:
            if not isinstance(statuses, QuorateError) and statuses:
                self._session.send_statuses(statuses)

        self._loop.query(pending_statuses, done)

    def _submit(self, command: Command, size_bytes: int = 256) -> None:
        def done(reply: object) -> None:
            if isinstance(reply, Overloaded):
                log.warning("command queue is full; the master will resend")
                self._session.reregister_after(OVERLOADED_S)
            elif isinstance(reply, Refused):
                log.debug("command refused", reason=reply.reason.name, text=reply.text)

        self._loop.submit(command, done, max(256, size_bytes))


def pending_statuses(state: State) -> tuple[TaskStatus, ...]:
    """Return all unacknowledged status updates, oldest first within each launch."""
    return tuple(
        status for launch in state.unacknowledged for status in state.tasks[launch].pending
    )
