"""Applies the rules to the commands of frameworks, agents and key-value clients.

A framework can always kill, acknowledge and reconcile its own tasks and give back its offers, so
that revoking a rule orphans no task. Every call that takes resources needs `run`.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from typing import Any, TypeAlias

from master.core import events as of
from master.core.acl.audit import audit_events
from master.core.acl.records import FilePrincipals
from master.core.acl.requirements import role_of_reservation, role_of_volume
from master.core.acl.rights import Rights, rights_of
from master.core.acl.visibility import hide_references
from master.core.agents.registration import RegisterAgent
from master.core.allocation.demand import RequestResources
from master.core.decision_builder import Outcome
from master.core.frameworks.lifecycle import SubscribeFramework
from master.core.frameworks.update_roles import SetRoles
from master.core.offers.offers import AcceptOffers
from master.core.offers.transactions import ObserveCluster, TransactLaunches
from master.core.records import Framework
from master.core.roles.weights import ReviveOffers
from master.core.settings import Settings
from master.core.state import State
from master.core.tasks.resizes import ResizeTask
from protocol.messages.operator import Permission
from protocol.model.access import ANY_ROLE, STATE, agent_principal, os_user_of
from protocol.model.ids import AgentId, FrameworkId, task_key
from protocol.model.reasons import Reason
from protocol.support.decision import Refused
from rlog.kv.commands import ChangeSpace

Decide: TypeAlias = Callable[[State, Any, int, Settings], Outcome]
Inner: TypeAlias = Callable[[Any], Outcome]


def decide_guarded(
    decide: Decide, state: State, command: object, now_ns: int, settings: Settings
) -> Outcome:
    """Decide a command with `decide` if its sender may give it. Refuses: PERMISSION_DENIED."""
    guard = _GUARDS.get(type(command))
    if guard is None or settings.file_principals is None:
        return decide(state, command, now_ns, settings)
    return guard(state, command, settings, lambda given: decide(state, given, now_ns, settings))


def authorize_space(state: State, principal: str, file: FilePrincipals | None) -> Refused | None:
    """Refuse a principal that may not use spaces. Each space also admits only its owner."""
    rights = rights_of(state.access, principal, file)
    return None if rights.allows(STATE) else rights.require(Permission(STATE))


def _change_space(state: State, command: ChangeSpace, settings: Settings, inner: Inner) -> Outcome:
    return authorize_space(state, command.principal, settings.file_principals) or inner(command)


def _register(state: State, command: RegisterAgent, settings: Settings, inner: Inner) -> Outcome:
    """An agent that has its own principal registers with no other, and that one for no other."""
    assert settings.file_principals is not None
    agent_id, principal = command.register.agent_id[:140], command.principal
    own = agent_principal(command.register.agent_id)
    if own in state.access.agents:
        if principal == own:
            return inner(command)
        text = f"agent {agent_id} has its own principal, so {principal} cannot register it"
    elif principal in settings.file_principals.names:
        return inner(command)
    else:
        text = f"principal {principal} cannot register agent {agent_id}; join with a token"
    return Refused(Reason.PERMISSION_DENIED, text)


def _subscribe(
    state: State, command: SubscribeFramework, settings: Settings, inner: Inner
) -> Outcome:
    """A framework keeps a role whose rule was revoked, but that role stays suppressed."""
    call = command.subscribe
    rights = rights_of(state.access, command.principal, settings.file_principals)
    known = state.frameworks.get(FrameworkId(call.framework_id or state.tokens.get(call.token, "")))
    is_resumed = known is not None and known.principal == command.principal and not known.has_left
    kept = known.roles if known and is_resumed else ()
    outcome = inner(command)
    if isinstance(outcome, Refused):
        return outcome
    if refused := rights.require_all(_to_run_in(each for each in call.roles if each not in kept)):
        return refused
    if known is not None:
        return outcome
    framework_id = next(e.framework_id for e in outcome.events if type(e) is of.FrameworkSubscribed)
    text = f"registered framework {framework_id} ({call.name}) in {', '.join(call.roles)}"
    role = call.roles[0] if call.roles else ""
    recorded = audit_events(state, settings, of.AuditRecorded(command.principal, "run", role, text))
    return replace(outcome, events=(*outcome.events, *recorded))


def _of_framework(
    guard: Callable[[State, Any, Framework, Rights, Inner], Outcome],
) -> Callable[[State, Any, Settings, Inner], Outcome]:
    """Look up the framework's rights for `guard`, and skip it if no rule restricts them."""

    def guarded(state: State, command: Any, settings: Settings, inner: Inner) -> Outcome:
        framework = state.frameworks.get(command.framework_id)
        if framework is None or framework.is_removed:
            return inner(command)
        rights = rights_of(state.access, framework.principal, settings.file_principals)
        if rights.exemption:
            return inner(command)
        return guard(state, command, framework, rights, inner)

    return guarded


def _set_roles(
    state: State, command: SetRoles, framework: Framework, rights: Rights, inner: Inner
) -> Outcome:
    outcome = inner(command)
    added = (role for role in command.roles if role not in framework.roles)
    return (
        outcome
        if isinstance(outcome, Refused)
        else rights.require_all(_to_run_in(added)) or outcome
    )


def _request(
    state: State, command: RequestResources, framework: Framework, rights: Rights, inner: Inner
) -> Outcome:
    call = command.request
    return (rights.require(Permission("run", call.role)) if call.wants else None) or inner(command)


def _observe(
    state: State, command: ObserveCluster, framework: Framework, rights: Rights, inner: Inner
) -> Outcome:
    return rights.require(Permission("run", command.observe.role)) or inner(command)


def _revive(
    state: State, command: ReviveOffers, framework: Framework, rights: Rights, inner: Inner
) -> Outcome:
    """A revive of all roles applies to those in which the framework may run."""
    allowed = tuple(role for role in framework.roles if rights.allows("run", role))
    roles = command.revive.roles or allowed or framework.roles
    refused = rights.require_all(_to_run_in(role for role in roles if role in framework.roles))
    return refused or inner(replace(command, revive=replace(command.revive, roles=roles)))


def _take_resources(
    state: State, command: object, framework: Framework, rights: Rights, inner: Inner
) -> Outcome:
    """Check the decided events, so that no sequence of operations can evade the check."""
    outcome = inner(command)
    if isinstance(outcome, Refused):
        return replace(outcome, text=hide_references(state, rights, outcome.text))
    needed = dict.fromkeys(_needed_for(state, framework, outcome.events))
    return rights.require_all(Permission(*each) for each in needed) or outcome


def _needed_for(
    state: State, framework: Framework, events: Iterable[object]
) -> Iterator[tuple[str, str, str]]:
    """Yield the action, the role and the operating-system user that each event needs."""
    for event in events:
        match event:
            case of.TaskLaunched(description=task):
                user = task.user or framework.user
                yield "run", event.role, user and os_user_of(task.container, user)
                for mount in task.volumes:  # The volume may belong to an ancestor of the role.
                    agent = state.agents[AgentId(event.agent_id)]
                    yield "run", role_of_volume(agent, mount.volume), ""
            case of.ResizeOrdered():
                yield "run", state.tasks[task_key(framework.id, event.task_id)].role, ""
            case of.ResourcesReserved():
                yield "reserve", event.reservation.role, ""
                agent = state.agents[AgentId(event.agent_id)]
                yield "reserve", role_of_reservation(agent, event.source), ""
            case of.ResourcesUnreserved():
                agent = state.agents[AgentId(event.agent_id)]
                yield "reserve", role_of_reservation(agent, event.reservation), ""
            case of.VolumeCreated():
                yield "volume", event.volume.role or ANY_ROLE, ""
            case of.VolumeResizing() | of.VolumeDoomed():
                agent = state.agents[AgentId(event.agent_id)]
                yield "volume", role_of_volume(agent, event.volume), ""


def _to_run_in(roles: Iterable[str]) -> Iterator[Permission]:
    return (Permission("run", role) for role in roles)


_GUARDS: dict[type, Callable[[State, Any, Settings, Inner], Outcome]] = {
    ChangeSpace: _change_space,
    RegisterAgent: _register,
    SubscribeFramework: _subscribe,
    SetRoles: _of_framework(_set_roles),
    RequestResources: _of_framework(_request),
    ObserveCluster: _of_framework(_observe),
    ReviveOffers: _of_framework(_revive),
    AcceptOffers: _of_framework(_take_resources),
    TransactLaunches: _of_framework(_take_resources),
    ResizeTask: _of_framework(_take_resources),
}
