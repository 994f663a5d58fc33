"""Decides changes to access control, and their consequences for administrators and frameworks."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from typing import Any

from master.core import events as of
from master.core import snapshot
from master.core.acl import audit, join_tokens, rules, users
from master.core.acl.records import Access, FilePrincipals
from master.core.acl.rights import rights_of
from master.core.acl.users import Planned
from master.core.allocation.dirty_agents import AllAgentsDirty
from master.core.decision_builder import DecisionBuilder, OperatorReply, Outcome
from master.core.offers.offers import close_offers
from master.core.settings import SECOND_NS, Settings
from master.core.state import State, wall_time_of
from protocol.messages import operator as wire
from protocol.messages.values import AccessRule
from protocol.model.access import ADMIN, ANY_OS_USER, SCHEDULER_ACTIONS
from protocol.model.identities import Bootstrap
from protocol.model.operator_calls import AccessChange
from protocol.model.reasons import Reason
from protocol.support.decision import Decision, Refused

NAMED_MAX = 5  # Frameworks that one response lists.
BOOTSTRAP = "(bootstrap)"  # Stands for the bootstrap file in the audit trail. It is no valid name.

# The requests that can change the rights of a principal.
_AFFECT_RIGHTS = (
    wire.AddUser,
    wire.RemoveUser,
    wire.SetGroups,
    wire.GrantAccess,
    wire.RevokeAccess,
    wire.EnforceRules,
)


@dataclass(frozen=True, slots=True)
class ChangeAccess:
    """An authorized request to change principals, rules, join tokens or the log's version."""

    request: AccessChange
    principal: str = ""


@dataclass(frozen=True, slots=True)
class SetUpCluster:
    """Raise the log to the newest version, and apply the bootstrap file if it is still due."""

    bootstrap: Bootstrap | None = None


def decide_change(state: State, command: ChangeAccess, now_ns: int, settings: Settings) -> Outcome:
    """Refuses: LAST_ADMIN, and the refusals of `users`, `rules` and `join_tokens`."""
    planned = _plan(state, command, wall_time_of(state, now_ns), settings)
    if isinstance(planned, Refused):
        return planned
    events, text = planned
    builder = DecisionBuilder(now_ns, settings, list(events))
    if events and isinstance(command.request, _AFFECT_RIGHTS):
        after = _preview(state, events)
        if refused := _check_lockout(state.access, after, command.principal, settings):
            return refused
        if stopped := list(_adjust_frameworks(builder, state, after)):
            names = ", ".join(stopped[:NAMED_MAX]) + (", …" if len(stopped) > NAMED_MAX else "")
            text += f"; these frameworks keep their tasks but cannot launch more: {names}"
    if events and state.version < audit.VERSION and not isinstance(events[0], of.LogUpgraded):
        text += f"; the log now has version {audit.VERSION}, which older releases cannot read"
    return builder.decision(OperatorReply(text))


def decide_set_up(state: State, command: SetUpCluster, now_ns: int, settings: Settings) -> Outcome:
    """Upgrade the log and apply the bootstrap file. Repeating the command changes nothing."""
    upgrade, _ = _plan_upgrade(state)
    if command.bootstrap is None or state.access.is_used:
        return Decision(upgrade)
    events = (*upgrade, *_bootstrap_events(command.bootstrap, wall_time_of(state, now_ns)))
    builder = DecisionBuilder(now_ns, settings, list(events))
    for _ in _adjust_frameworks(builder, state, _preview(state, events)):
        pass
    return builder.decision()


def _plan(state: State, command: ChangeAccess, wall_ns: int, settings: Settings) -> Planned:
    access, request = state.access, command.request
    file = settings.file_principals or FilePrincipals()
    match request:
        case wire.AddUser():
            return users.plan_add(access, request, file)
        case wire.RotateUser():
            return users.plan_rotate(access, request, file, wall_ns)
        case wire.RemoveUser():
            return users.plan_remove(access, request, file)
        case wire.SetGroups():
            return users.plan_groups(access, request, file)
        case wire.GrantAccess():
            return rules.plan_grant(access, request.rule, file)
        case wire.RevokeAccess():
            return rules.plan_revoke(access, request.rule)
        case wire.EnforceRules():
            return rules.plan_enforce(access, request, file)
        case wire.CreateJoinToken():
            return join_tokens.plan_create(access, request, command.principal, wall_ns)
        case wire.RemoveJoinToken():
            return join_tokens.plan_remove(access, request)
        case wire.JoinAgent():
            return join_tokens.plan_join(state, request, command.principal, wall_ns, settings)
        case wire.UpgradeLog():
            return _plan_upgrade(state)


def _plan_upgrade(state: State) -> tuple[tuple[of.Event, ...], str]:
    if state.version >= snapshot.VERSION:
        return (), f"the log already has version {state.version}"
    text = f"the log now has version {snapshot.VERSION}, which older releases cannot read"
    return (of.LogUpgraded(snapshot.VERSION),), text


def _bootstrap_events(bootstrap: Bootstrap, wall_ns: int) -> Iterator[of.Event]:
    yield of.UserAdded(bootstrap.admin, bootstrap.verifier)
    yield of.RuleSet(AccessRule(bootstrap.admin, (ADMIN,)))
    yield of.RulesEnforced(True)
    text = f"added the administrator {bootstrap.admin} and enforced the rules"
    yield of.AuditRecorded(BOOTSTRAP, "acl", "", text)
    if scheduler := bootstrap.scheduler:
        yield of.UserAdded(scheduler.name, scheduler.verifier)
        yield of.RuleSet(AccessRule(scheduler.name, SCHEDULER_ACTIONS, os_users=(ANY_OS_USER,)))
        yield of.AuditRecorded(BOOTSTRAP, "acl", "", f"added the scheduler {scheduler.name}")
    if token := bootstrap.join_token:
        end_ns = wall_ns + token.ttl_s * SECOND_NS
        yield of.JoinTokenCreated(token.token_id, token.verifier, BOOTSTRAP, end_ns, token.uses_max)
        yield of.AuditRecorded(BOOTSTRAP, "tokens", "", f"created join token {token.token_id}")


def _preview(state: State, events: tuple[of.Event, ...]) -> Access:
    """Return the principals and rules as they will be after the events."""
    now = state.access
    copy = Access(is_enforced=now.is_enforced, users=dict(now.users), rules=dict(now.rules))
    scratch = replace(state, access=copy)
    for event in events:
        APPLY[type(event)](scratch, event)
    return copy


def _check_lockout(before: Access, after: Access, by: str, settings: Settings) -> Refused | None:
    """Refuse to take `acl` from the caller unless a rule gives it to another principal."""
    file = settings.file_principals
    if file is None or rights_of(after, by, file).allows("acl"):
        return None
    had_admin = rights_of(before, by, file).allows("acl") or _has_admin(before, file)
    if not had_admin or _has_admin(after, file):
        return None
    text = (
        "afterwards no principal could change the rules; first give one the set admin with "
        "`quorate acl grant NAME admin`"
    )
    return Refused(Reason.LAST_ADMIN, text)


def _has_admin(access: Access, file: FilePrincipals) -> bool:
    """Return whether a rule gives `acl` to a principal other than the masters' identity."""
    enforced = replace(access, is_enforced=True)
    names = (access.users.keys() | file.names) - file.masters
    return any(rights_of(enforced, name, file).allows("acl") for name in names)


def _adjust_frameworks(builder: DecisionBuilder, state: State, after: Access) -> Iterator[str]:
    """Suppress the roles in which frameworks lose `run`, and revive those in which they regain it.

    Yields each framework that loses a role.
    """
    file = builder.settings.file_principals
    for framework in state.frameworks.values():
        if framework.is_removed or framework.has_left:
            continue
        had = rights_of(state.access, framework.principal, file)
        has = rights_of(after, framework.principal, file)
        changed = [r for r in framework.roles if had.allows("run", r) != has.allows("run", r)]
        lost = [role for role in changed if not has.allows("run", role)]
        if revived := tuple(r for r in changed if r not in lost and r in framework.suppressed):
            builder.events.append(of.RolesRevived(framework.id, revived))
        if suppressed := tuple(role for role in lost if role not in framework.suppressed):
            builder.events.append(of.RolesSuppressed(framework.id, suppressed))
        if changed:
            pass_ns = builder.now_ns + builder.settings.allocation_delay_ns
            builder.soft.append(AllAgentsDirty(pass_ns))
        if lost:
            offer_ids = state.soft.offers_by_framework.get(framework.id, ())
            void = [each for each in offer_ids if state.soft.offers[each].role in lost]
            close_offers(builder, state, void, send_rescind=True)
            yield f"{framework.id} of {framework.principal} in {lost[0]}"


DECIDE: dict[type, Callable[[State, Any, int, Settings], Outcome]] = {
    ChangeAccess: decide_change,
    SetUpCluster: decide_set_up,
    audit.AppendAudit: audit.decide_append,
}

APPLY: dict[type, Callable[[State, Any], None]] = {
    of.LogUpgraded: lambda state, event: None,  # The machine tracks the version of every event.
    of.UserAdded: users.apply_user_added,
    of.UserRotated: users.apply_user_rotated,
    of.UserRemoved: users.apply_user_removed,
    of.GroupsSet: users.apply_groups_set,
    of.RuleSet: rules.apply_rule_set,
    of.RulesEnforced: rules.apply_rules_enforced,
    of.JoinTokenCreated: join_tokens.apply_token_created,
    of.JoinTokenRemoved: join_tokens.apply_token_removed,
    of.AgentJoined: join_tokens.apply_agent_joined,
    of.AuditRecorded: audit.apply_audit_recorded,
}
