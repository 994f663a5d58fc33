"""Grants, revokes and enforces access rules. A subject has at most one rule per role."""

from dataclasses import replace

from master.core.acl.records import Access, FilePrincipals
from master.core.acl.rights import is_user
from master.core.acl.users import Planned
from master.core.events import RulesEnforced, RuleSet
from master.core.state import State
from protocol.messages.operator import EnforceRules
from protocol.messages.values import AccessRule
from protocol.model.access import (
    GROUP_PREFIX,
    SETS,
    describe_scope,
    expand,
    sort_actions,
    validate_rule,
)
from protocol.model.bounds import check_count
from protocol.model.reasons import Reason
from protocol.support.decision import Refused

RULES_MAX = 50_000
NAMED_MAX = 10  # Principals that one response lists.


def plan_grant(access: Access, given: AccessRule, file: FilePrincipals) -> Planned:
    """Add actions and users to a rule. Refuses: BAD_RULE, UNKNOWN_USER, TOO_MANY."""
    if error := validate_rule(given):
        return Refused(Reason.BAD_RULE, error)
    subject = given.subject
    if not subject.startswith(GROUP_PREFIX) and not is_user(access, subject, file):
        text = f"there is no user {subject}; add it first, or name a group as {GROUP_PREFIX}NAME"
        return Refused(Reason.UNKNOWN_USER, text)
    known = access.rules.get(subject, {}).get(given.role)
    before = known or AccessRule(subject, role=given.role)
    rule = replace(
        before,
        actions=sort_actions((*before.actions, *given.actions)),
        os_users=tuple(sorted({*before.os_users, *given.os_users})),
    )
    if error := validate_rule(rule) or _validate_complete(rule):
        return Refused(Reason.BAD_RULE, error)
    count = sum(map(len, access.rules.values())) + 1
    if known is None and (refused := check_count("rules", count, RULES_MAX)):
        return refused
    text = _describe(rule)
    if subject in file.masters:
        text += f"; no rule restricts {subject}, because it has the role replica"
    elif subject in file.names and subject not in access.users and not access.is_enforced:
        text += f"; {subject} keeps all rights until `quorate acl enforce`"
    return () if rule == known else (RuleSet(rule),), text


def plan_revoke(access: Access, given: AccessRule) -> Planned:
    """Remove actions and users from a rule, or the whole rule. Refuses: BAD_RULE, UNKNOWN_RULE."""
    if error := validate_rule(given):
        return Refused(Reason.BAD_RULE, error)
    by_role = access.rules.get(given.subject, {})
    known = by_role.get(given.role)
    if known is None:
        others = "; ".join(_describe(each) for each in list(by_role.values())[:3])
        text = f"{given.subject} has no rule {describe_scope(given.role)}"
        return Refused(Reason.UNKNOWN_RULE, f"{text} ({others})" if others else text)
    actions = _without(known, given.actions) if given.actions or given.os_users else ()
    rule = replace(known, actions=actions)
    users = (each for each in known.os_users if each not in given.os_users)
    rule = replace(rule, os_users=tuple(users) if "run" in _expanded(rule) else ())
    if rule == known:
        text = f"nothing was revoked: {_describe(known)}"
        is_implied = "view" in given.actions or "viewer" in given.actions
        hint = "; every action in a role includes `view`" if is_implied else ""
        return Refused(Reason.UNKNOWN_RULE, text + hint)
    return (RuleSet(rule),), _describe(rule)


def plan_enforce(access: Access, request: EnforceRules, file: FilePrincipals) -> Planned:
    """Apply the rules to the principals of the credentials file, or stop doing so."""
    events = (
        () if request.is_enforced == access.is_enforced else (RulesEnforced(request.is_enforced),)
    )
    if not request.is_enforced:
        return (
            events,
            "the rules are not enforced: principals of the credentials file have all rights",
        )
    text = "the rules are enforced for every principal"
    if file.masters:
        names = ", ".join(sorted(file.masters)[:NAMED_MAX])
        text += (
            f" except those with the role replica ({names}); only masters may know their secrets"
        )
    return events, text


def apply_rule_set(state: State, event: RuleSet) -> None:
    access, rule = state.access, event.rule
    # The inner dictionary is replaced, because a decision previews changes on a shallow copy.
    by_role = {**access.rules.get(rule.subject, {}), rule.role: rule}
    if not rule.actions:
        del by_role[rule.role]
    access.rules[rule.subject] = by_role
    if not by_role:
        del access.rules[rule.subject]
    access.is_used = True


def apply_rules_enforced(state: State, event: RulesEnforced) -> None:
    state.access.is_enforced = event.is_enforced
    state.access.is_used = True
    state.access.revocations += 1


def _expanded(rule: AccessRule) -> frozenset[str]:
    return expand(rule.actions, is_cluster_wide=not rule.role)


def _validate_complete(rule: AccessRule) -> str:
    if not rule.actions:
        return f"name the actions to grant, or one of the sets {', '.join(SETS)}"
    if rule.os_users and "run" not in _expanded(rule):
        return "operating-system users apply only to the action `run`; grant that too"
    return ""


def _without(rule: AccessRule, revoked: tuple[str, ...]) -> tuple[str, ...]:
    """Return the rule's remaining actions. A set that loses a member is replaced by the others."""
    gone = {member for name in revoked if name not in rule.actions for member in SETS.get(name, ())}
    gone |= set(revoked)
    left: list[str] = []
    for name in (each for each in rule.actions if each not in gone):
        members = _expanded(replace(rule, actions=(name,))) if name in SETS else {name}
        lost = gone & set(SETS.get(name, ())) - ({"view"} if len(members) > 1 else set())
        left += members - gone if lost or members <= gone else (name,)
    return sort_actions(left)


def _describe(rule: AccessRule) -> str:
    users = f" as {', '.join(rule.os_users)}" if rule.os_users else ""
    actions = ",".join(rule.actions) or "no rule"
    return f"{rule.subject} has {actions} {describe_scope(rule.role)}{users}"
