"""Turns messages from agents and frameworks into commands, and their outcomes into responses."""

import asyncio
from collections.abc import Callable

import structlog

from master.core.agents.busy_ports import ReportBusyPorts
from master.core.agents.host_shutdown import ReportHostShutdown
from master.core.agents.inverse_offers import AnswerInverseOffers
from master.core.agents.registration import AgentConnectionLost, RegisterAgent
from master.core.agents.usage import ReportUsage
from master.core.allocation.demand import RequestResources
from master.core.decision_builder import ToBeContinued
from master.core.frameworks.lifecycle import (
    FrameworkConnectionLost,
    LeaveFramework,
    SubscribeFramework,
    TeardownFramework,
)
from master.core.frameworks.update_roles import SetRoles
from master.core.machine import Command
from master.core.offers.offers import AcceptOffers, DeclineOffers
from master.core.offers.transactions import ObserveCluster, TransactLaunches
from master.core.reservations.operations import AcknowledgeOperations, ReconcileOperations
from master.core.reservations.volumes import ReportVolumes
from master.core.roles.revocable import ReportSlack
from master.core.roles.weights import ReviveOffers, SuppressOffers
from master.core.tasks.executor_messages import PassToExecutor, PassToFramework
from master.core.tasks.lifecycle import KillTasks, ReconcileTasks
from master.core.tasks.resizes import ResizeTask
from master.core.tasks.status_updates import AcknowledgeUpdates, UpdateStatuses
from master.metrics_hooks import MasterHooks
from master.rpc.effects import EffectSender
from master.rpc.grants import GrantSigner
from master.rpc.reconcile_pager import ReconcilePager
from master.rpc.sessions import Connection, Sessions
from protocol.codecs.agent import decode_agent_message
from protocol.codecs.framework import decode_framework_message
from protocol.errors import Malformed, NotLeader, QuorateError
from protocol.messages import framework as framework_wire
from protocol.messages.agent import (
    AgentRefused,
    AgentUsage,
    FetchContent,
    FetchSecret,
    PassedNote,
    StatusUpdates,
    UsageCounted,
    VolumeReports,
)
from protocol.messages.agent import RegisterAgent as Registration
from protocol.messages.framework import (
    Accept,
    Acknowledge,
    AnswerInverse,
    CallDone,
    Decline,
    FrameworkMessage,
    Keep,
    KillTasksCall,
    Leave,
    Observe,
    Reconcile,
    Request,
    Revive,
    Subscribe,
    Subscribed,
    Suppress,
    Teardown,
    Transact,
    Transacted,
)
from protocol.messages.framework import ResizeTask as ResizeCall
from protocol.messages.link import Leader
from protocol.model.ids import AgentId, FrameworkId, TaskId
from protocol.model.task_digest import TASKS_DIFFER
from protocol.support.decision import Refused
from rlog.apply.command_queue import UNDROPPABLE
from rlog.apply.replies import Outcome, Submit, reason_of
from rlog.server.kv_handlers import SpaceReceiver

log = structlog.get_logger()


class AgentEventLog:
    """Logs the agent events of one event-loop iteration as one line per kind of event.

    After a failover, all agents register within seconds, and logging a line costs as much as
    admitting an agent.
    """

    def __init__(self) -> None:
        self._pending: dict[str, list[dict[str, str]]] = {}

    def add(self, event: str, **fields: str) -> None:
        """Queue an event to be logged at the end of this event-loop iteration."""
        if not self._pending:
            asyncio.get_running_loop().call_soon(self._flush)
        self._pending.setdefault(event, []).append(fields)

    def _flush(self) -> None:
        pending, self._pending = self._pending, {}
        for event, of_agents in pending.items():
            if len(of_agents) == 1:
                log.info(event, **of_agents[0])
            else:
                log.info(event, agents=len(of_agents), first=of_agents[0]["agent"])


UNANSWERED = (Acknowledge, framework_wire.AcknowledgeOperations, framework_wire.Note)


class AgentReceiver:
    """Handles messages from agents.

    A master that is not the leader ignores them. The agent learns the leader's address on the same
    connection and registers there.
    """

    def __init__(
        self,
        submit: Submit[Command],
        sessions: Sessions,
        sender: EffectSender,
        hooks: MasterHooks,
        signer: GrantSigner | None = None,
    ) -> None:
        self._signer = signer or GrantSigner(sessions)
        self._submit = submit
        self._sessions = sessions
        self._sender = sender
        self._hooks = hooks
        self._event_log = AgentEventLog()
        self.on_fetch_secret: Callable[[Connection, AgentId, FetchSecret], None] = lambda *_: None
        self.on_fetch_content: Callable[[Connection, AgentId, FetchContent], None] = lambda *_: None

    def connected(self, peer: Connection) -> None:
        self._sessions.open(peer, is_agent=True)

    def disconnected(self, peer: Connection, reason: str) -> None:
        agent = self._sessions.agents.id_of(peer)
        number = self._sessions.close(peer)
        self._sender.forget(peer)
        if agent is not None:
            self._event_log.add("agent disconnected", agent=agent, reason=reason)
            self._hooks.agent_lost(agent)
            self._hooks.links(*self._sessions.counts)
            self._submit(AgentConnectionLost(agent, number), None, UNDROPPABLE)

    def leader_changed(self, peer: Connection, leader: Leader) -> None:
        raise Malformed("unexpected leader announcement from an agent")

    def received(self, peer: Connection, payload: bytes, epoch: int) -> None:
        """Handle one message. Raises: Malformed."""
        message = decode_agent_message(payload)
        self._hooks.received(type(message).__name__)
        agent = self._sessions.agents.id_of(peer)
        match message:
            case Registration():
                self._signer.observe(peer, message)
                self._register(peer, message, len(payload))
            case StatusUpdates():
                # An unregistered agent resends its statuses when it registers.
                if agent is not None:
                    self._submit(UpdateStatuses(agent, message.statuses), None, len(payload))
            case VolumeReports():
                if agent is not None:  # Volume commands are resent after the agent registers.
                    self._submit(ReportVolumes(agent, message.reports), None, len(payload))
            case PassedNote():
                if agent is not None:
                    self._submit(PassToFramework(agent, message), None, len(payload))
            case FetchSecret():
                if agent is not None:
                    self.on_fetch_secret(peer, agent, message)
            case FetchContent():
                if agent is not None:
                    self.on_fetch_content(peer, agent, message)
            case AgentUsage():
                self._signer.observe(peer, message)
                if agent is not None:
                    if not message.is_repeat:
                        self._count_usage(peer, agent, message)
                    if message.knows_slack:
                        self._submit(ReportSlack(agent, message.slack))
                    self._submit(ReportBusyPorts(agent, message.busy_ports))
                    if message.is_host_stopping:
                        self._submit(ReportHostShutdown(agent))
            case _:
                raise Malformed(f"unexpected {type(message).__name__} from an agent")

    def _count_usage(self, peer: Connection, agent: AgentId, report: AgentUsage) -> None:
        self._hooks.usage_reported(agent, report)
        if report.number:
            self._submit(ReportUsage(agent, report.workloads))
        if report.workloads:
            self._sender.send(peer, UsageCounted(report.number))

    def _register(self, peer: Connection, registration: Registration, size_bytes: int) -> None:
        if registration.agent_id != peer.name:
            raise Malformed(f"agent {peer.name} registers as {registration.agent_id[:64]}")
        number = self._sessions.number_of(peer)
        self._decide(peer, RegisterAgent(registration, peer.principal, number), size_bytes)

    def _decide(self, peer: Connection, command: RegisterAgent, size_bytes: int) -> None:
        """Submit a registration, and resubmit it as long as the reply is `ToBeContinued`."""

        def answer(outcome: Outcome) -> None:
            if isinstance(outcome, NotLeader):
                return
            if isinstance(outcome, (Refused, QuorateError)):
                self._refuse(peer, outcome)
            elif isinstance(outcome, ToBeContinued):
                if peer.is_open:
                    self._decide(peer, command, size_bytes)
            elif not peer.is_open:
                self._submit(
                    AgentConnectionLost(AgentId(peer.name), command.link), None, UNDROPPABLE
                )
            else:
                self._event_log.add("agent admitted", agent=peer.name, address=peer.address)

        self._submit(command, answer, size_bytes)

    def _refuse(self, peer: Connection, outcome: Refused | QuorateError) -> None:
        reason, text = reason_of(outcome)
        if reason != TASKS_DIFFER:  # A mismatch is routine, and the agent registers again at once.
            log.warning("agent not admitted", agent=peer.name, reason=reason, text=text)
        if isinstance(outcome, Refused):
            self._sender.send(peer, AgentRefused(reason, text))
        else:
            peer.close(text)  # The agent reconnects and retries.


class FrameworkReceiver:
    """Handles calls from schedulers. Every numbered call gets a response."""

    def __init__(
        self,
        submit: Submit[Command],
        sessions: Sessions,
        sender: EffectSender,
        spaces: SpaceReceiver,
        hooks: MasterHooks,
    ) -> None:
        self._submit = submit
        self._sessions = sessions
        self._sender = sender
        self._spaces = spaces
        self._hooks = hooks
        self._pager = ReconcilePager(submit, sessions)
        sender.on_next_page = self._pager.resume

    def connected(self, peer: Connection) -> None:
        self._sessions.open(peer)

    def disconnected(self, peer: Connection, reason: str) -> None:
        framework = self._sessions.frameworks.id_of(peer)
        number = self._sessions.close(peer)
        self._sender.forget(peer)
        self._pager.forget(peer)
        self._spaces.disconnected(peer)
        if framework is not None:
            log.info("framework disconnected", framework=framework, reason=reason)
            self._hooks.links(*self._sessions.counts)
            self._submit(FrameworkConnectionLost(framework, number), None, UNDROPPABLE)

    def leader_changed(self, peer: Connection, leader: Leader) -> None:
        raise Malformed("unexpected leader announcement from a framework")

    def received(self, peer: Connection, payload: bytes, epoch: int) -> None:
        """Handle one call. Raises: Malformed."""
        message = decode_framework_message(payload)
        self._hooks.received(type(message).__name__)
        if isinstance(message, Subscribe):
            self._subscribe(peer, message, len(payload))
            return
        # Standby schedulers use this to elect a leader, so it needs no subscription.
        if isinstance(message, Keep):
            self._spaces.received(peer, message.request)
            return
        framework = self._sessions.frameworks.id_of(peer)
        if framework is None:
            if not isinstance(message, UNANSWERED):
                number = getattr(message, "call", 0)
                self._sender.send(peer, CallDone(number, "NOT_SUBSCRIBED", "subscribe first"))
            return
        command = command_of(framework, message)

        def answer(outcome: Outcome) -> None:
            if outcome is None and isinstance(message, (Accept, Decline)):
                is_accepted = isinstance(message, Accept)
                self._hooks.offers("accepted" if is_accepted else "declined", len(message.offers))
            self._answer(peer, message, outcome)

        is_answered = not isinstance(message, UNANSWERED)
        self._submit(command, answer if is_answered else None, len(payload))

    def _subscribe(self, peer: Connection, call: Subscribe, size_bytes: int) -> None:
        number = self._sessions.number_of(peer)

        def answer(outcome: Outcome) -> None:
            if not isinstance(outcome, Subscribed):
                self._answer(peer, call, outcome)
                return
            framework = FrameworkId(outcome.framework_id)
            if not peer.is_open:
                self._submit(FrameworkConnectionLost(framework, number), None, UNDROPPABLE)
                return
            before = self._sessions.frameworks.id_of(peer)
            if before is not None and before != framework:
                # A connection is bound to at most one framework.
                self._submit(FrameworkConnectionLost(before, number), None, UNDROPPABLE)
            log.info("framework subscribed", framework=framework, name=peer.name)
            # The core evicts the previous connection.
            self._sessions.frameworks.bind(framework, peer)
            self._hooks.links(*self._sessions.counts)
            self._sender.send(peer, outcome)

        self._submit(SubscribeFramework(call, peer.principal, number), answer, size_bytes)

    def _answer(self, peer: Connection, message: FrameworkMessage, outcome: Outcome) -> None:
        number = getattr(message, "call", 0)
        if isinstance(outcome, (Refused, QuorateError)):
            self._sender.send(peer, CallDone(number, *reason_of(outcome)))
        elif isinstance(outcome, Transacted):
            self._sender.send(peer, outcome)
        else:
            self._sender.send(peer, CallDone(number))


def command_of(framework: FrameworkId, message: FrameworkMessage) -> Command:
    """Convert a subscribed framework's call to a command.

    Raises: Malformed for a message that only masters send.
    """
    match message:
        case Accept():
            return AcceptOffers(framework, message)
        case Decline():
            return DeclineOffers(framework, message)
        case Observe():
            return ObserveCluster(framework, message)
        case Transact():
            return TransactLaunches(framework, message)
        case Request():
            return RequestResources(framework, message)
        case Revive():
            return ReviveOffers(framework, message)
        case Suppress():
            return SuppressOffers(framework, message)
        case framework_wire.SetRoles():
            return SetRoles(framework, message.roles, message.filters)
        case KillTasksCall():
            return KillTasks(framework, message.kills)
        case ResizeCall():
            return ResizeTask(framework, TaskId(message.task_id), message.resources)
        case Acknowledge():
            return AcknowledgeUpdates(framework, message.acknowledgements)
        case framework_wire.Note():
            return PassToExecutor(framework, message)
        case framework_wire.AcknowledgeOperations():
            return AcknowledgeOperations(framework, message.operations)
        case framework_wire.ReconcileOperations():
            return ReconcileOperations(framework, message.operations)
        case Reconcile():
            return ReconcileTasks(framework, message.tasks)
        case Teardown():
            return TeardownFramework(framework)
        case AnswerInverse():
            return AnswerInverseOffers(framework, message)
        case Leave():
            return LeaveFramework(framework)
        case _:
            raise Malformed(f"unexpected {type(message).__name__} from a framework")
