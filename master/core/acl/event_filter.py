"""Reduces the events of the log to those that a principal may see.

Events name their framework, task or reservation, and the present state supplies its role. An event
whose subject the state has forgotten, or whose type has no rule here, is shown only to a principal
that may view the whole cluster.
"""

from dataclasses import replace
from typing import Any

from master.core import events as of
from master.core.acl.requirements import role_of_reservation, role_of_volume
from master.core.acl.rights import Rights
from master.core.acl.visibility import sees_framework, sees_whole_framework, show_description
from master.core.state import State
from master.core.views.explain_task import find_launch
from protocol.messages.values import SecretVerifier, TaskStatus
from protocol.model.access import ANY_ROLE
from protocol.model.ids import AgentId, FrameworkId, TaskId
from rlog.kv.commands import APPLY as SPACE_EVENTS

_PUBLIC = (
    *(of.LeadershipTaken, of.ClusterFounded, of.LogRestored, of.LogUpgraded, of.GuardLifted),
    *(of.AgentUnreachable, of.AgentRemoved, of.AgentDeactivated, of.AgentActivated),
    *(of.DrainBegun, of.AgentDeclaredGone, of.WindowScheduled, of.WindowBegun, of.WindowEnded),
)
# The cluster-wide action that shows each event of access control.
_ACTIONS: dict[type, str] = {
    **dict.fromkeys((of.UserAdded, of.UserRotated, of.UserRemoved, of.GroupsSet), "users"),
    **dict.fromkeys((of.RuleSet, of.RulesEnforced), "acl"),
    **dict.fromkeys((of.JoinTokenCreated, of.JoinTokenRemoved, of.AgentJoined), "tokens"),
    of.AuditRecorded: "audit",
}


def show_event(state: State, rights: Rights, event: Any) -> Any | None:
    """Return the event without verifiers and hidden parts, or None if all of it is hidden."""
    if action := _ACTIONS.get(type(event)):
        if not rights.allows(action):
            return None
        return replace(event, verifier=SecretVerifier()) if hasattr(event, "verifier") else event
    if isinstance(event, of.SecretSet | of.SecretRemoved | of.SecretsReencrypted):
        return _show_secrets(rights, event)
    if isinstance(event, of.ContentStored):
        event = replace(event, data=b"")
    if rights.exemption or isinstance(event, _PUBLIC):
        return event
    if type(event) in SPACE_EVENTS:
        # Owning the space proves nothing: a removed space of that name may have had another owner.
        return event if rights.allows("backup") else None
    match event:
        case of.ChangeAnswered():
            return event if event.by == rights.principal or rights.allows("audit") else None
        case of.AgentAdmitted():
            return replace(event, reserved=tuple(r for r in event.reserved if rights.sees(r.role)))
        case of.TaskLaunched():
            shown = show_description(rights, event.role, event.description)
            return replace(event, description=shown) if rights.sees(event.role) else None
        case of.TaskUpdated() if event.status.data and not _sees_data(state, rights, event.status):
            event = replace(event, status=replace(event.status, data=b""))
        case of.FrameworkSubscribed() | of.RolesSet() | of.RolesSuppressed() | of.RolesRevived():
            return _show_roles(state, rights, event)
    return event if rights.sees_all or _is_visible(state, rights, event) else None


def _show_secrets(
    rights: Rights, event: of.SecretSet | of.SecretRemoved | of.SecretsReencrypted
) -> Any | None:
    """Show names and versions, but no ciphertext."""
    match event:
        case of.SecretSet(secret) if rights.sees(secret.role):
            return replace(event, secret=replace(secret, ciphertext=b""))
        case of.SecretRemoved(role) if rights.sees(role):
            return event
        case of.SecretsReencrypted() if rights.sees_all:
            return replace(event, secrets=tuple(replace(s, ciphertext=b"") for s in event.secrets))
    return None


def _show_roles(state: State, rights: Rights, event: Any) -> Any | None:
    framework = state.frameworks.get(FrameworkId(event.framework_id))
    if framework is not None and framework.principal == rights.principal:
        return event
    roles = tuple(filter(rights.sees, event.roles))
    if isinstance(event, of.FrameworkSubscribed):
        event = replace(event, token="")
    return replace(event, roles=roles) if roles else None


def _is_visible(state: State, rights: Rights, event: Any) -> bool:
    match event:
        case of.TaskUpdated():
            return _sees_task_of(state, rights, event.status)
        case of.UpdateAcknowledged() | of.KillRequested() | of.ResizeOrdered() | of.ResizeSettled():
            return _sees_task_of(state, rights, event)
        case of.FrameworkDisconnected() | of.FrameworkLeft() | of.FrameworkRemoved():
            framework = state.frameworks.get(FrameworkId(event.framework_id))
            return framework is not None and sees_framework(rights, framework)
        case of.OperationUpdated():
            return _sees_all_of(state, rights, event.status.framework_id)
        case of.OperationAcknowledged():
            return _sees_all_of(state, rights, event.framework_id)
    role = _role_of(state, event)
    return role != ANY_ROLE and rights.sees(role)


def _role_of(state: State, event: Any) -> str:
    """Return the role that an event concerns, or `ANY_ROLE` if that is unknown."""
    agent = state.agents.get(AgentId(getattr(event, "agent_id", "")))
    match event:
        case of.WeightSet() | of.QuotaSet() | of.PolicySet():
            return event.role
        case of.ContentStored() | of.ContentUsed() | of.ContentRemoved():
            return event.role
        case of.BookingSet():
            return event.booking.role
        case of.ResourcesReserved():
            return event.reservation.role
        case of.ResourcesUnreserved() | of.ReservationEnding():
            return role_of_reservation(agent, event.reservation)
        case of.VolumeCreated():
            return event.volume.role
        case of.VolumeResizing() | of.VolumeDoomed() | of.VolumeSettled() | of.VolumeGone():
            return role_of_volume(agent, event.volume)
    return ANY_ROLE


def _sees_task_of(state: State, rights: Rights, named: Any) -> bool:
    task = find_launch(state, named.framework_id, named.task_id)
    if task is not None and getattr(named, "launch", task.launch) == task.launch:
        return rights.sees(task.role)
    # The framework may have left the role in which that launch ran, so its roles prove nothing.
    framework = state.frameworks.get(FrameworkId(named.framework_id))
    return framework is not None and framework.principal == rights.principal


def _sees_data(state: State, rights: Rights, status: TaskStatus) -> bool:
    """An executor's data can be the task's result, so it needs more than the action `view`."""
    task = find_launch(state, FrameworkId(status.framework_id), TaskId(status.task_id))
    role = task.role if task is not None and task.launch == status.launch else ""
    return rights.allows("run", role) or rights.allows("exec", role)


def _sees_all_of(state: State, rights: Rights, framework_id: str) -> bool:
    framework = state.frameworks.get(FrameworkId(framework_id))
    return framework is not None and sees_whole_framework(rights, framework)
