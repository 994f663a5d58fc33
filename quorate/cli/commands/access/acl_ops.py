"""Implementation of `quorate acl`."""

import sys
from collections.abc import Sequence
from dataclasses import asdict

from protocol.messages.operator import (
    CheckAccess,
    EnforceRules,
    GrantAccess,
    ListRules,
    Permission,
    RevokeAccess,
    Rules,
    Verdicts,
)
from protocol.messages.values import AccessRule
from protocol.model import access
from protocol.support.flags import confirm
from protocol.support.tables import Column, print_table
from protocol.support.text import escape
from quorate.cli.client import run, send_over
from quorate.cli.commands.access.requests import (
    change,
    fetch_pages,
    open_leader,
    print_json,
    print_note,
    report,
)
from quorate.cli.target import MisuseError, Target

COLUMNS = (
    Column("SUBJECT", lambda rule, _: rule.subject, shrinks=True),
    Column("ROLE", lambda rule, _: rule.role or "(cluster)", shrinks=True),
    Column("ACTIONS", lambda rule, _: ",".join(rule.actions) or "-"),
    Column("OS USERS", lambda rule, _: ",".join(rule.os_users) or "-"),
)
NOT_ENFORCED = (
    "the rules are not enforced, so the principals of the masters' credentials files keep all "
    "rights; see `quorate acl enforce`"
)


def make_rule(
    subject: str, actions: Sequence[str], role: str | None, os_users: Sequence[str]
) -> AccessRule:
    """Return the rule that a command line describes. Raises: MisuseError."""
    names = _split([each.lower() for each in actions])
    rule = AccessRule(subject, names, _parse_role(role), _split(os_users))
    if error := access.validate_rule(rule):
        raise MisuseError(error)
    return rule


def make_permissions(
    actions: Sequence[str], role: str | None, os_user: str
) -> tuple[Permission, ...]:
    """Return one permission for each action, with sets expanded. Raises: MisuseError."""
    scope, names = _parse_role(role), list[str]()
    for name in _split([each.lower() for each in actions]):
        is_set = name in access.SETS
        names += (
            access.sort_actions(access.expand((name,), is_cluster_wide=not scope))
            if is_set
            else [name]
        )
    if os_user and "run" not in names:
        raise MisuseError("--os-user applies only to the action `run`")
    permissions = tuple(
        Permission(name, scope, os_user if name == "run" else "") for name in dict.fromkeys(names)
    )
    for permission in permissions:
        if error := access.validate_permission(permission):
            raise MisuseError(error)
    return permissions


def list_rules(target: Target, form: str) -> None:
    """Print the rules. Raises: CommandError."""
    pages = fetch_pages(
        target, ListRules(), Rules, lambda page: f"{page.rules[-1].subject} {page.rules[-1].role}"
    )
    rules = [rule for page in pages for rule in page.rules]
    if form == "json":
        print_json([asdict(rule) for rule in rules])
    else:
        print_table(COLUMNS, rules)
    if not pages[-1].is_enforced:
        print_note(NOT_ENFORCED)


def grant(target: Target, rule: AccessRule, form: str) -> None:
    """Add to a subject's rights. Raises: CommandError."""
    report(change(target, GrantAccess(rule=rule)), form, asdict(rule))


def revoke(target: Target, rule: AccessRule, form: str) -> None:
    """Remove a rule or a part of it. Raises: CommandError."""
    report(change(target, RevokeAccess(rule=rule)), form, asdict(rule))


def check(target: Target, principal: str, permissions: tuple[Permission, ...], form: str) -> bool:
    """Print a verdict for each permission, and return whether all are allowed.

    Raises: CommandError.
    """

    async def ask() -> Verdicts:
        async with open_leader(target) as client:
            request = CheckAccess(principal=principal, permissions=permissions)
            return await send_over(client, request, Verdicts)

    found = run(ask())
    pairs = list(zip(permissions, found.verdicts, strict=True))
    if form == "json":
        subject = {"principal": found.principal}
        print_json([subject | asdict(asked) | asdict(verdict) for asked, verdict in pairs])
    else:
        for asked, verdict in pairs:
            outcome = "allowed" if verdict.is_allowed else "denied"
            sys.stdout.write(f"{asked.action}: {outcome}: {escape(verdict.text)}\n")
    return all(verdict.is_allowed for verdict in found.verdicts)


def enforce(target: Target, form: str, *, is_enforced: bool, is_agreed: bool) -> None:
    """Start or stop applying the rules to the credentials files. Raises: CommandError."""
    if not is_enforced:
        confirm("give every principal of the credentials files all rights?", is_agreed=is_agreed)
    done = change(target, EnforceRules(is_enforced=is_enforced))
    report(done, form, {"is_enforced": is_enforced})


def _split(listed: Sequence[str]) -> tuple[str, ...]:
    """Split at commas. An empty item stays, so that validation refuses it."""
    return tuple(dict.fromkeys(name.strip() for each in listed for name in each.split(",")))


def _parse_role(role: str | None) -> str:
    """Return "" only for an omitted flag, because an unset shell variable must not widen a rule."""
    if role is not None and not role.strip("/ "):
        raise MisuseError("--role is empty; name a role, or omit the flag for the whole cluster")
    return (role or "").rstrip("/")
