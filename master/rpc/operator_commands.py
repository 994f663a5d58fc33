"""Converts operators' change requests to commands of the core."""

from master.allocator.quota_tracker import Quota
from master.core.acl.changes import ChangeAccess
from master.core.agents.drain import ActivateAgent, DeactivateAgent, DeclareGone, DrainAgent
from master.core.agents.failure_guard import LiftGuard
from master.core.agents.maintenance import EndWindow, ScheduleWindow
from master.core.allocation.policies import SetPolicy
from master.core.frameworks.lifecycle import TeardownFramework
from master.core.machine import Command
from master.core.reservations.bookings import RemoveBooking, SetBooking
from master.core.reservations.reserve import ReserveByOperator, UnreserveByOperator
from master.core.reservations.volumes import ChangeVolumeByOperator
from master.core.roles.quotas import SetQuota
from master.core.roles.weights import SetWeight
from master.core.tasks.lifecycle import KillByOperator
from master.core.tasks.resizes import ResizeTask
from master.rpc.sessions import Connection
from protocol.messages.framework import Reserve
from protocol.messages.operator import ActivateAgent as ActivateCall
from protocol.messages.operator import (
    ChangeVolume,
    KillTaskByOperator,
    RemoveFramework,
    ResizeTaskByOperator,
)
from protocol.messages.operator import DeactivateAgent as DeactivateCall
from protocol.messages.operator import DeclareGone as DeclareGoneCall
from protocol.messages.operator import DrainAgent as DrainCall
from protocol.messages.operator import EndWindow as EndWindowCall
from protocol.messages.operator import LiftGuard as LiftGuardCall
from protocol.messages.operator import RemoveBooking as RemoveBookingCall
from protocol.messages.operator import ReserveByOperator as ReserveCall
from protocol.messages.operator import ScheduleWindow as ScheduleWindowCall
from protocol.messages.operator import SetBooking as SetBookingCall
from protocol.messages.operator import SetPolicy as SetPolicyCall
from protocol.messages.operator import SetQuota as SetQuotaCall
from protocol.messages.operator import SetWeight as SetWeightCall
from protocol.messages.operator import UnreserveByOperator as UnreserveCall
from protocol.model.ids import AgentId, FrameworkId, TaskId
from protocol.model.operator_calls import AccessChange, Change, DrainStateChange, SecretChange
from protocol.model.quantities import amounts_of


def command_of(request: Change, peer: Connection) -> Command:
    """Return the command for an operator's change request, unless that concerns secrets."""
    assert not isinstance(request, SecretChange)
    if isinstance(request, AccessChange):
        return ChangeAccess(request, peer.principal)
    match request:
        case KillTaskByOperator():
            framework, task = FrameworkId(request.framework_id), TaskId(request.task_id)
            return KillByOperator(framework, task, request.grace_ns)
        case ResizeTaskByOperator():
            framework, task = FrameworkId(request.framework_id), TaskId(request.task_id)
            return ResizeTask(framework, task, request.resources)
        case RemoveFramework():
            by = peer.principal or peer.name
            return TeardownFramework(FrameworkId(request.framework_id), by=by)
        case SetWeightCall():
            return SetWeight(request.role, request.weight_milli)
        case SetQuotaCall():
            return _quota_of(request)
        case SetPolicyCall():
            return SetPolicy(
                request.role,
                amounts_of(request.least),
                max(1, request.sharers),
                request.is_open,
                request.reclaims,
            )
        case ReserveCall():
            return _reserve_of(request, peer.principal)
        case UnreserveCall():
            name, resources = request.reservation, request.resources
            return UnreserveByOperator(request.agent_id, name, resources, request.when_free)
        case SetBookingCall():
            return SetBooking(request.booking, peer.principal)
        case RemoveBookingCall():
            return RemoveBooking(request.booking_id)
        case ChangeVolume():
            return ChangeVolumeByOperator(request, peer.principal)
        case ScheduleWindowCall():
            return ScheduleWindow(
                name=request.name,
                agents=request.agents,
                start_ns=request.start_ns,
                end_ns=request.end_ns,
                grace_ns=request.grace_ns,
                by=peer.principal or peer.name,
                is_forced=request.force,
                is_advisory=request.is_advisory,
                opaque=request.opaque,
            )
        case EndWindowCall():
            return EndWindow(request.name, peer.principal or peer.name)
        case LiftGuardCall():
            return LiftGuard(peer.principal or peer.name, request.for_ns)
        case _:
            return _agent_command_of(request, peer.principal or peer.name)


def _agent_command_of(request: DrainStateChange, by: str) -> Command:
    agent_id = AgentId(request.agent_id)
    match request:
        case DeactivateCall():
            return DeactivateAgent(agent_id, by, request.force)
        case ActivateCall():
            return ActivateAgent(agent_id, by)
        case DeclareGoneCall():
            return DeclareGone(agent_id, by, request.force)
        case DrainCall():
            return DrainAgent(
                agent_id=agent_id,
                by=by,
                grace_ns=request.grace_ns,
                deadline_ns=request.deadline_ns,
                marks_gone=request.marks_gone,
                is_forced=request.force,
                is_services_only=request.services_only,
            )


def _quota_of(request: SetQuotaCall) -> SetQuota:
    guarantee, limit = amounts_of(request.guarantee), amounts_of(request.limit)
    others = {
        each.role: Quota(amounts_of(each.guarantee), amounts_of(each.limit))
        for each in request.others
    }
    return SetQuota(request.role, guarantee, limit, request.force, others)


def _reserve_of(request: ReserveCall, principal: str) -> ReserveByOperator:
    reserve = Reserve(
        reservation=request.reservation,
        role=request.role,
        resources=request.resources,
        source=request.source,
        labels=request.labels,
        ttl_ns=request.ttl_ns,
    )
    return ReserveByOperator(request.agent_id, reserve, principal, request.force)
