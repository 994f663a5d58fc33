"""The authorization check: whether a principal may perform an action in a role.

Every API of the master asks `Rights`, and nothing else interprets the rules.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import Protocol

from master.allocator.role_tree import lineage
from master.core.acl.records import Access, FilePrincipals
from protocol.messages.link import LinkRole
from protocol.messages.operator import Permission, Verdict
from protocol.messages.values import AccessRule
from protocol.model.access import (
    ADMIN,
    ANY_OS_USER,
    ANY_ROLE,
    CLUSTER_ACTIONS,
    GROUP_PREFIX,
    ROLE_DEPTH_MAX,
    SHARE_ACTIONS,
    STATE,
    describe_permission,
    describe_scope,
    expand,
)
from protocol.model.reasons import Reason
from protocol.support.decision import Refused

# The permission to see agents and masters, which every rule gives.
ANY_RULE = Permission("view", ANY_ROLE)


class Rights:
    """The rules that apply to one principal. Use it only until the state changes.

    `exemption` is the reason why no rule restricts the principal, or empty.
    """

    __slots__ = ("_rules", "exemption", "groups", "principal")

    def __init__(
        self,
        principal: str,
        rules: Sequence[dict[str, AccessRule]] = (),
        groups: tuple[str, ...] = (),
        exemption: str = "",
    ) -> None:
        """`rules` has the rules, by role, of the principal and of each of its groups."""
        self.principal, self.groups, self.exemption = principal, groups, exemption
        self._rules = rules

    @property
    def rules(self) -> Iterator[AccessRule]:
        return (rule for by_role in self._rules for rule in by_role.values())

    @property
    def sees_all(self) -> bool:
        """Whether the principal may view every role."""
        return self.allows("view")

    @property
    def visible_roles(self) -> tuple[str, ...]:
        """The roots of the subtrees that the principal may view. The empty role is the cluster."""
        if self.sees_all:
            return ("",)
        return tuple(sorted({each.role for each in self.rules if _grants(each, "view", each.role)}))

    def sees(self, role: str) -> bool:
        """Return whether the principal may view a role."""
        return self.allows("view", role)

    def allows(self, action: str, role: str = "", os_user: str = "") -> bool:
        """Return whether the action is allowed in the role or, without one, in the cluster."""
        return bool(self.exemption) or self._find(action, role, os_user) is not None

    def require(self, *permissions: Permission) -> Refused | None:
        """Return a refusal that names the first missing permission, or None if none is missing."""
        return self.require_all(permissions)

    def require_all(self, permissions: Iterable[Permission]) -> Refused | None:
        """Like `require`. The permissions of an exempt principal are not even computed."""
        if self.exemption:
            return None
        for each in permissions:
            has_any = each == ANY_RULE and any(self._rules)
            if not has_any and self._find(each.action, each.role, each.os_user) is None:
                return Refused(Reason.PERMISSION_DENIED, self._describe_lack(each))
        return None

    def judge(self, permission: Permission) -> Verdict:
        """Return a verdict that names the deciding rule, the exemption or the lack."""
        if self.exemption:
            return Verdict(True, self.exemption)
        rule = self._find(permission.action, permission.role, permission.os_user)
        if rule is None:
            return Verdict(False, self._describe_lack(permission))
        actions = ",".join(rule.actions)
        return Verdict(True, f"{rule.subject} has {actions} {describe_scope(rule.role)}")

    def _find(self, action: str, role: str, os_user: str) -> AccessRule | None:
        """Return a rule that allows the action."""
        if action == STATE or role == ANY_ROLE:
            return next((each for each in self.rules if _grants(each, action, each.role)), None)
        scopes = ("", *branches_of(role)) if role and action not in CLUSTER_ACTIONS else ("",)
        for by_role in self._rules:
            for scope in scopes:
                rule = by_role.get(scope)
                if rule and _grants(rule, action, role) and _permits_user(rule, os_user):
                    return rule
        return None

    def _describe_lack(self, permission: Permission) -> str:
        name, role = self.principal, permission.role
        if role == ANY_ROLE or permission.action == STATE:
            wanted = f"`{permission.action}`" + (" in any role" if role == ANY_ROLE else "")
            flags = " --role ROLE"
        else:
            wanted = describe_permission(permission)
            flags = f" --role {_quoted(role[:300])}" if role else ""
            flags += f" --os-user {_quoted(permission.os_user[:128])}" if permission.os_user else ""
        grant = f"quorate acl grant {name} {permission.action}{flags}"
        return f"principal {name} lacks the permission {wanted}; an administrator can run `{grant}`"


def rights_of(access: Access, principal: str, file: FilePrincipals | None) -> Rights:
    """Return a principal's rights. `file` is None if authentication is disabled."""
    if file is None:
        return Rights(principal, exemption="authentication is disabled")
    if principal in file.masters:
        return Rights(principal, exemption=f"{principal} is the identity of the masters")
    user = access.users.get(principal)
    if user is None:
        if principal not in file.names:
            return Rights(principal)
        if not access.is_enforced:
            text = f"{principal} is in the credentials file, and the rules are not enforced"
            return Rights(principal, exemption=text)
    groups = user.groups if user else ()
    # A name in a credentials file can look like a group.
    subjects = [] if principal.startswith(GROUP_PREFIX) else [principal]
    subjects += [GROUP_PREFIX + name for name in groups]
    return Rights(principal, [access.rules[s] for s in subjects if s in access.rules], groups)


class CredentialsFile(Protocol):
    """The part of `protocol.credentials.Credentials` that holds no secrets."""

    is_insecure: bool

    @property
    def principals(self) -> tuple[str, ...]: ...
    def may(self, principal: str, role: LinkRole) -> bool: ...


def file_principals(credentials: CredentialsFile) -> FilePrincipals | None:
    """Return the names in a master's credentials, or None if authentication is disabled."""
    if credentials.is_insecure:
        return None
    names = credentials.principals
    masters = (name for name in names if credentials.may(name, LinkRole.REPLICA))
    return FilePrincipals(frozenset(names), frozenset(masters))


def is_user(access: Access, name: str, file: FilePrincipals | None) -> bool:
    """Return whether rules can name the principal: it is in the log or in the credentials file."""
    return name in access.users or (file is not None and name in file.names)


def branches_of(role: str) -> tuple[str, ...]:
    """Return a role's ancestors and the role, within the depth that a valid role can have."""
    return tuple(islice(lineage(role), ROLE_DEPTH_MAX)) if "/" in role else (role,)


def _grants(rule: AccessRule, action: str, role: str) -> bool:
    """Return whether the rule grants the action in `role`, which is within the rule's subtree."""
    if action in expand(rule.actions, is_cluster_wide=not rule.role):
        return True
    return action in SHARE_ACTIONS and ADMIN in rule.actions and role != rule.role


def _permits_user(rule: AccessRule, os_user: str) -> bool:
    if not os_user or os_user in rule.os_users or ANY_OS_USER in rule.os_users:
        return True
    return not rule.role and ADMIN in rule.actions


def _quoted(word: str) -> str:
    return word if word != "*" and word.isprintable() else repr(word)
