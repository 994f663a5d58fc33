"""Listings of principals, rules, join tokens and the audit trail, and the results of checks."""

from collections.abc import Iterator, Sequence
from heapq import nsmallest
from typing import Any

from master.core.acl.records import Access, FilePrincipals, User
from master.core.acl.rights import Rights, is_user, rights_of
from master.core.views.listings import Page
from protocol.messages.operator import (
    AuditView,
    CheckAccess,
    JoinTokenView,
    ListAudit,
    ListJoinTokens,
    ListRules,
    ListUsers,
    UserView,
    Verdict,
    Verdicts,
)
from protocol.model.access import validate_permission
from protocol.model.bounds import check_count
from protocol.model.reasons import Reason
from protocol.support.decision import Refused

PERMISSIONS_MAX = 1000  # Per `CheckAccess`.


def view_access(
    access: Access,
    request: ListUsers | ListRules | ListJoinTokens | ListAudit,
    rights: Rights,
    file: FilePrincipals | None,
    page: Page,
) -> Sequence[Any]:
    """Return one page. Without `users` or `acl`, a principal sees only itself and its own rules."""
    match request:
        case ListUsers():
            return _view_users(access, request, rights, file or FilePrincipals(), page)
        case ListRules():
            every = (rule for by_role in access.rules.values() for rule in by_role.values())
            rules = every if rights.allows("acl") else rights.rules
            return page.take(rules, lambda rule: f"{rule.subject} {rule.role}")
        case ListJoinTokens():
            tokens = ((name, access.tokens[name]) for name in page.take(access.tokens, str))
            return [JoinTokenView(n, t.by, t.expires_ns, t.uses, t.uses_max) for n, t in tokens]
        case ListAudit():
            found = _find_records(access, request)
            return nsmallest(page.count_max, found, key=lambda each: each.number)


def check_permissions(
    access: Access, request: CheckAccess, caller: str, file: FilePrincipals | None
) -> Verdicts | Refused:
    """Return a verdict for each permission. Refuses: TOO_MANY, BAD_RULE."""
    if refused := check_count("permissions", len(request.permissions), PERMISSIONS_MAX):
        return refused
    if error := next(filter(None, map(validate_permission, request.permissions)), ""):
        return Refused(Reason.BAD_RULE, error)
    name = request.principal[:200] or caller
    rights = rights_of(access, name, file)
    is_about_check = all(each.action == "check" for each in request.permissions)
    denial = ""
    if file is not None and not is_user(access, name, file):
        denial = f"there is no user {name}; see `quorate user list`"
    elif file is not None and name in file.masters and name != caller and not is_about_check:
        # A scheduler can meet this name as a Kerberos principal.
        denial = f"{name} is the identity of the masters, so no other principal may act for it"
    verdicts = (Verdict(False, denial) if denial else rights.judge(p) for p in request.permissions)
    is_private = name != caller and not rights_of(access, caller, file).allows("check")
    if is_private:
        return Verdicts(request.call, name, (), tuple(Verdict(v.is_allowed) for v in verdicts))
    return Verdicts(request.call, name, rights.groups, tuple(verdicts))


def _view_users(
    access: Access, request: ListUsers, rights: Rights, file: FilePrincipals, page: Page
) -> list[UserView]:
    names = {*access.users, *access.agents, *file.names}
    if not rights.allows("users"):
        names &= {rights.principal}
    if request.name:
        names &= {request.name}
    return [_view_user(access, name) for name in page.take(names, str)]


def _view_user(access: Access, name: str) -> UserView:
    user: User | None = access.users.get(name) or access.agents.get(name)
    if user is None:
        return UserView(name, "file")
    return UserView(
        name=name,
        kind="user" if name in access.users else "agent",
        groups=user.groups,
        created_ns=user.created_ns,
        rotated_ns=user.rotated_ns,
        overlap_until_ns=user.overlap_until_ns,
        salt=user.verifier.salt,
        iterations=user.verifier.iterations,
    )


def _find_records(access: Access, request: ListAudit) -> Iterator[AuditView]:
    after = int(request.after) if request.after.isdecimal() and len(request.after) <= 20 else 0
    for principal, records in access.audit.items():
        for each in records if request.principal in ("", principal) else ():
            if each.number > after and each.stamp_ns >= request.since_ns:
                yield AuditView(
                    each.number, each.stamp_ns, principal, each.action, each.role, each.text
                )
