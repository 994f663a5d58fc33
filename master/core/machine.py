"""The master's state machine: dispatch tables for deciding commands and applying events."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, TypeAlias

from master.core import events as of
from master.core import idempotency, kv, leader_state, leadership, snapshot
from master.core.acl import changes as access
from master.core.acl.audit import AppendAudit
from master.core.acl.guard import decide_guarded
from master.core.agents import drain, failure_guard, inverse_offers, maintenance, registration
from master.core.agents.busy_ports import ReportBusyPorts, decide_busy_ports
from master.core.agents.drain import ActivateAgent, DeactivateAgent, DeclareGone, DrainAgent
from master.core.agents.failure_guard import LiftGuard
from master.core.agents.host_shutdown import ReportHostShutdown, decide_host_shutdown
from master.core.agents.inverse_offers import AnswerInverseOffers
from master.core.agents.maintenance import EndWindow, ScheduleWindow
from master.core.agents.registration import AgentConnectionLost, RegisterAgent
from master.core.agents.usage import ReportUsage, decide_usage
from master.core.allocation import demand, policies
from master.core.allocation.demand import RequestResources
from master.core.allocation.policies import SetPolicy
from master.core.decision_builder import OperatorReply, Outcome, Reply
from master.core.effects import Effect
from master.core.events import Event
from master.core.frameworks import lifecycle, update_roles
from master.core.frameworks.lifecycle import (
    FrameworkConnectionLost,
    LeaveFramework,
    SubscribeFramework,
    TeardownFramework,
)
from master.core.frameworks.update_roles import SetRoles
from master.core.idempotency import ChangeOnce
from master.core.leadership import TakeOver, Tick
from master.core.offers import offers, transactions
from master.core.offers.offers import AcceptOffers, DeclineOffers
from master.core.offers.transactions import ObserveCluster, TransactLaunches
from master.core.reservations import bookings, operations, reserve, volume_events, volumes
from master.core.reservations.bookings import RemoveBooking, SetBooking
from master.core.reservations.operations import AcknowledgeOperations, ReconcileOperations
from master.core.reservations.reserve import ReserveByOperator, UnreserveByOperator
from master.core.reservations.volumes import ChangeVolumeByOperator, ReportVolumes
from master.core.roles import quotas, revocable, weights
from master.core.roles.dry_run import copy_shares, describe_change
from master.core.roles.quotas import SetQuota
from master.core.roles.revocable import ReportSlack
from master.core.roles.weights import ReviveOffers, SetWeight, SuppressOffers
from master.core.secrets import changes as secrets
from master.core.settings import Settings
from master.core.snapshot import dump, load
from master.core.state import State
from master.core.tasks import executor_messages, resizes, status_updates
from master.core.tasks import lifecycle as tasks
from master.core.tasks.executor_messages import PassToExecutor, PassToFramework
from master.core.tasks.lifecycle import KillByOperator, KillTasks, ReconcileTasks
from master.core.tasks.resizes import ResizeTask
from master.core.tasks.status_updates import AcknowledgeUpdates, UpdateStatuses
from master.core.uploads import changes as uploads
from protocol.support.decision import Refused
from rlog.kv.commands import APPLY as SPACE_EVENTS
from rlog.kv.commands import ChangeSpace

__all__ = ["Command", "Effect", "Event", "Machine", "Reply", "State"]

Command: TypeAlias = (
    TakeOver
    | Tick
    | SubscribeFramework
    | FrameworkConnectionLost
    | TeardownFramework
    | LeaveFramework
    | RegisterAgent
    | AgentConnectionLost
    | DeactivateAgent
    | ActivateAgent
    | DrainAgent
    | DeclareGone
    | LiftGuard
    | ScheduleWindow
    | EndWindow
    | AnswerInverseOffers
    | AcceptOffers
    | DeclineOffers
    | RequestResources
    | ReportSlack
    | ReportBusyPorts
    | ReportHostShutdown
    | ReportUsage
    | ObserveCluster
    | TransactLaunches
    | ReviveOffers
    | SuppressOffers
    | SetRoles
    | SetWeight
    | SetQuota
    | ReserveByOperator
    | UnreserveByOperator
    | SetPolicy
    | ChangeVolumeByOperator
    | SetBooking
    | RemoveBooking
    | ReportVolumes
    | AcknowledgeOperations
    | ReconcileOperations
    | KillTasks
    | KillByOperator
    | ResizeTask
    | PassToExecutor
    | PassToFramework
    | ReconcileTasks
    | ChangeSpace
    | ChangeOnce
    | access.ChangeAccess
    | access.SetUpCluster
    | AppendAudit
    | secrets.SecretCommand
    | uploads.StoreChunk
    | UpdateStatuses
    | AcknowledgeUpdates
)


def _decide_once(state: State, command: ChangeOnce, now_ns: int, settings: Settings) -> Outcome:
    def decide(change: Command) -> Outcome:
        return _DECIDE[type(change)](state, change, now_ns, settings)

    return idempotency.decide_once(state, command, decide, settings.file_principals)


_DECIDE: dict[type, Callable[[State, Any, int, Settings], Outcome]] = {
    TakeOver: leadership.decide_take_over,
    Tick: leadership.decide_tick,
    SubscribeFramework: lifecycle.decide_subscribe,
    FrameworkConnectionLost: lifecycle.decide_connection_lost,
    TeardownFramework: lifecycle.decide_teardown,
    LeaveFramework: lifecycle.decide_leave,
    RegisterAgent: registration.decide_register,
    AgentConnectionLost: registration.decide_connection_lost,
    DeactivateAgent: drain.decide_deactivate,
    ActivateAgent: drain.decide_activate,
    DrainAgent: drain.decide_drain,
    DeclareGone: drain.decide_gone,
    LiftGuard: failure_guard.decide_lift,
    ScheduleWindow: maintenance.decide_schedule,
    EndWindow: maintenance.decide_end,
    AnswerInverseOffers: inverse_offers.decide_answer,
    AcceptOffers: offers.decide_accept,
    DeclineOffers: offers.decide_decline,
    RequestResources: demand.decide_request,
    ReportSlack: revocable.decide_slack,
    ReportBusyPorts: decide_busy_ports,
    ReportHostShutdown: decide_host_shutdown,
    ReportUsage: decide_usage,
    ObserveCluster: transactions.decide_observe,
    TransactLaunches: transactions.decide_transact,
    ReviveOffers: weights.decide_revive,
    SuppressOffers: weights.decide_suppress,
    SetRoles: update_roles.decide_roles,
    SetWeight: weights.decide_weight,
    SetQuota: quotas.decide_quota,
    ReserveByOperator: reserve.decide_reserve,
    UnreserveByOperator: reserve.decide_unreserve,
    SetPolicy: policies.decide_policy,
    SetBooking: bookings.decide_booking,
    RemoveBooking: bookings.decide_remove_booking,
    ChangeVolumeByOperator: volumes.decide_change_volume,
    ReportVolumes: volumes.decide_report,
    AcknowledgeOperations: operations.decide_acknowledge_operations,
    ReconcileOperations: operations.decide_reconcile_operations,
    KillTasks: tasks.decide_kill,
    KillByOperator: tasks.decide_kill_by_operator,
    ResizeTask: resizes.decide_resize,
    ReconcileTasks: tasks.decide_reconcile,
    PassToExecutor: executor_messages.decide_to_executor,
    PassToFramework: executor_messages.decide_to_framework,
    ChangeSpace: kv.decide_change,
    UpdateStatuses: status_updates.decide_update,
    AcknowledgeUpdates: status_updates.decide_acknowledge,
    ChangeOnce: _decide_once,
    **access.DECIDE,
    **secrets.DECIDE,
    uploads.StoreChunk: uploads.decide_store,
}

_APPLY: dict[type, Callable[[State, Any], None]] = {
    **dict.fromkeys(SPACE_EVENTS, kv.apply_event),
    **access.APPLY,
    **secrets.APPLY,
    **uploads.APPLY,
    of.LeadershipTaken: leadership.apply_leadership_taken,
    of.ClusterFounded: leadership.apply_cluster_founded,
    of.LogRestored: leadership.apply_log_restored,
    of.FrameworkSubscribed: lifecycle.apply_framework_subscribed,
    of.FrameworkDisconnected: lifecycle.apply_framework_disconnected,
    of.FrameworkLeft: lifecycle.apply_framework_left,
    of.FrameworkRemoved: lifecycle.apply_framework_removed,
    of.RolesSuppressed: weights.apply_roles_suppressed,
    of.RolesRevived: weights.apply_roles_revived,
    of.RolesSet: update_roles.apply_roles_set,
    of.WeightSet: weights.apply_weight_set,
    of.QuotaSet: quotas.apply_quota_set,
    of.ResourcesReserved: reserve.apply_reserved,
    of.ResourcesUnreserved: reserve.apply_unreserved,
    of.ReservationEnding: reserve.apply_ending,
    of.PolicySet: policies.apply_policy_set,
    of.ChangeAnswered: idempotency.apply_change_answered,
    of.BookingSet: bookings.apply_booking_set,
    of.BookingRemoved: bookings.apply_booking_removed,
    of.VolumeCreated: volume_events.apply_created,
    of.VolumeResizing: volume_events.apply_resizing,
    of.VolumeDoomed: volume_events.apply_doomed,
    of.VolumeSettled: volume_events.apply_settled,
    of.VolumeGone: volume_events.apply_gone,
    of.OperationUpdated: operations.apply_operation_updated,
    of.OperationAcknowledged: operations.apply_operation_acknowledged,
    of.AgentAdmitted: registration.apply_agent_admitted,
    of.AgentUnreachable: registration.apply_agent_unreachable,
    of.AgentRemoved: registration.apply_agent_removed,
    of.AgentDeactivated: drain.apply_agent_deactivated,
    of.AgentActivated: drain.apply_agent_activated,
    of.DrainBegun: drain.apply_drain_begun,
    of.AgentDeclaredGone: drain.apply_agent_declared_gone,
    of.GuardLifted: failure_guard.apply_guard_lifted,
    of.WindowScheduled: maintenance.apply_window_scheduled,
    of.WindowBegun: maintenance.apply_window_begun,
    of.WindowEnded: maintenance.apply_window_ended,
    of.TaskLaunched: tasks.apply_task_launched,
    of.ResizeOrdered: resizes.apply_resize_ordered,
    of.ResizeSettled: resizes.apply_resize_settled,
    of.KillRequested: tasks.apply_kill_requested,
    of.TaskUpdated: status_updates.apply_task_updated,
    of.UpdateAcknowledged: status_updates.apply_update_acknowledged,
}


@dataclass(frozen=True, slots=True)
class Machine:
    """The state machine that `rlog.apply.loop` drives. `master.state_machine` adds the encoding."""

    settings: Settings = field(default_factory=Settings)

    def empty(self) -> State:
        return State()

    def decide(self, state: State, command: Command, now_ns: int) -> Outcome:
        return self.evaluate(state, command, now_ns)

    def evaluate(self, state: State, command: Command, now_ns: int) -> Outcome:
        """Return a command's outcome. This is the part of `decide` that a dry run shares."""
        return decide_guarded(_DECIDE[type(command)], state, command, now_ns, self.settings)

    def dry_run(self, state: State, command: Command) -> OperatorReply | Refused:
        """Describe the result that a command would have now, without applying it."""
        outcome = self.evaluate(state, command, state.now_ns)
        if isinstance(outcome, Refused):
            return outcome
        if isinstance(outcome.reply, OperatorReply):
            return outcome.reply
        if not outcome.events:
            return OperatorReply("unchanged")
        after = copy_shares(state)
        for event in outcome.events:
            self.apply(after, event)
        closed = sum(isinstance(each, leader_state.OfferClosed) for each in outcome.soft)
        return describe_change(closed, copy_shares(state), after, self.settings)

    def apply(self, state: State, event: Event) -> None:
        _APPLY[type(event)](state, event)
        if state.version < snapshot.VERSION and (version_of := snapshot.SINCE.get(type(event))):
            state.version = max(state.version, version_of(event))

    def apply_soft(self, state: State, event: object) -> None:
        leader_state.APPLY[type(event)](state, event)

    def drop_soft(self, state: State) -> None:
        leader_state.drop_soft(state)

    def take_over(self, term: int, address: str) -> Command:
        return TakeOver(term, address)

    def tick(self) -> Command:
        return Tick()

    def due(self, state: State) -> int | None:
        return state.soft.alarms.next_ns

    def reconcile(self, state: State) -> tuple[Effect, ...]:
        return leadership.reconcile(state, self.settings)

    def dump(self, state: State) -> bytes:
        return dump(state)

    def load(self, content: bytes) -> State:
        return load(content)
