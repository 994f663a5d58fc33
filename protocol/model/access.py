"""The vocabulary of access control: actions, action sets, principal names and rule validation."""

import re
from collections.abc import Iterable
from functools import lru_cache

from protocol.messages.operator import Permission
from protocol.messages.values import AccessRule, Container
from protocol.model.ids import check_id

DENIED = "PERMISSION_DENIED"  # The reason of every refusal that the rules cause.

# Actions that a rule grants in a role and its descendants. Each of them implies `view`.
ROLE_ACTIONS = {
    "view": "list and explain tasks, frameworks, offers, quotas, reservations and events",
    "logs": "read the output and the sandbox files of tasks",
    "run": "register frameworks, and launch tasks, services and jobs",
    "kill": "kill tasks and remove frameworks",
    "resize": "resize tasks",
    "exec": "run commands in tasks and attach to them",
    "secret": "set and remove the secrets of tasks",
    "reserve": "reserve and unreserve resources",
    "volume": "create, resize and destroy persistent volumes",
    "quota": "set quotas",
    "weight": "set weights and offer policies",
}
# This action concerns only the principal's own spaces, so a rule for any role can grant it.
STATE = "state"
# Actions that only a rule for the whole cluster can grant.
CLUSTER_ACTIONS = {
    "maintenance": "deactivate and drain agents, schedule windows and lift the mass-failure guard",
    "membership": "add, promote and remove masters, maintain their log and rotate their key",
    "backup": "copy the complete log, with every stored value and verifier",
    "users": "add, list, rotate and remove principals, and set their groups",
    "tokens": "create, list and remove join tokens",
    "acl": "grant, revoke, list and enforce rules",
    "audit": "read the audit trail",
    "check": "serve other principals as a scheduler: check their permissions, audit their changes",
}
ACTIONS = {
    **ROLE_ACTIONS,
    STATE: "store keys, leases and journals in the principal's own spaces",
    **CLUSTER_ACTIONS,
}
ADMIN = "admin"
SETS = {
    "viewer": ("view",),
    "developer": ("view", "logs", "run", "kill", "resize", "exec", "secret", STATE),
    ADMIN: tuple(ACTIONS),
}
# The actions of a scheduler that serves other principals.
SCHEDULER_ACTIONS = ("developer", "reserve", "volume", "check")
# `admin` in a role grants these only in the role's descendants, so that a team cannot raise its
# own share.
SHARE_ACTIONS = ("quota", "weight")

GROUP_PREFIX = "group:"
AGENT_PREFIX = "agent:"
JOIN_PREFIX = "join:"
ANY_OS_USER = "*"
# As a permission's role: some role, or the whole cluster. No role has this name.
ANY_ROLE = " "

NAME_CHARS_MAX = 128
GROUPS_MAX = 32  # Per principal. A check reads the rules of each group.
OS_USERS_MAX = 64  # Per rule.
ROLE_DEPTH_MAX = 8
FRAMEWORK_ROLES_MAX = 32

# A Kerberos principal such as `build/host@EXAMPLE.ORG` is a valid name.
_NAME = re.compile(r"\w[\w.@/+$-]*")
_OS_USER = re.compile(r"\w[\w.@$:-]*", re.ASCII)


def agent_principal(agent_id: str) -> str:
    """Return the principal of an agent that has joined with a token."""
    return AGENT_PREFIX + agent_id


def os_user_of(container: Container, user: str) -> str:
    """Return the operating-system user that a rule must name for a task, or "" if there is none.

    The user of an image is mapped to an unprivileged UID. It counts as a user of the host only if
    the task also gets host paths, devices or capabilities.
    """
    isolation = container.isolation
    reaches_host = isolation.host_paths or isolation.devices or isolation.capabilities
    return "" if container.image.name and not reaches_host else user


@lru_cache(maxsize=1024)
def expand(actions: tuple[str, ...], *, is_cluster_wide: bool) -> frozenset[str]:
    """Return the single actions that a rule's actions and sets grant in the rule's own role."""
    granted = {name for name in actions if name not in SETS}
    for name in actions:
        members = set(SETS.get(name, ()))
        granted |= members if is_cluster_wide else members - {*CLUSTER_ACTIONS, *SHARE_ACTIONS}
    if not granted.isdisjoint(ROLE_ACTIONS):
        granted.add("view")
    return frozenset(granted)


def sort_actions(actions: Iterable[str]) -> tuple[str, ...]:
    """Return valid actions and sets without duplicates, in the order of the manual."""
    wanted = set(actions)
    return tuple(name for name in (*SETS, *ACTIONS) if name in wanted)


def describe_scope(role: str) -> str:
    """Return `in role R`, or `in the whole cluster` for the empty role."""
    return f"in role {role}" if role else "in the whole cluster"


def describe_permission(permission: Permission) -> str:
    """Return a permission as a phrase, such as "`run` as user www in role web"."""
    user = f" as user {permission.os_user[:NAME_CHARS_MAX]}" if permission.os_user else ""
    scope = "" if permission.action == STATE else f" {describe_scope(permission.role[:300])}"
    return f"`{permission.action}`{user}{scope}"


def validate_name(name: str, noun: str = "principal") -> str:
    """Return an error message if `name` cannot name a new principal or a group, otherwise ""."""
    if len(name) <= NAME_CHARS_MAX and _NAME.fullmatch(name):
        return ""
    return (
        f"{noun} {name[:40]!r} is not valid: use 1 to {NAME_CHARS_MAX} letters, digits and "
        "_ . @ / + $ -, beginning with a letter or a digit"
    )


def validate_groups(groups: tuple[str, ...]) -> str:
    """Return an error message if a principal cannot have these groups, otherwise ""."""
    if len(groups) > GROUPS_MAX:
        return f"{len(groups)} groups are given, at most {GROUPS_MAX} are allowed"
    return next(filter(None, (validate_name(name, "group") for name in groups)), "")


def validate_rule(rule: AccessRule) -> str:
    """Return an error message if the rule is not valid, otherwise "". It may have no actions."""
    subject = rule.subject
    if subject.startswith(GROUP_PREFIX):
        if error := validate_name(subject.removeprefix(GROUP_PREFIX), "group"):
            return error
    elif not 0 < len(subject) <= NAME_CHARS_MAX or not subject.isprintable() or " " in subject:
        return f"{subject[:40]!r} is not a principal; name a principal or {GROUP_PREFIX}NAME"
    for action in rule.actions:
        if error := "" if action in SETS else _validate_action(action, rule.role):
            return error
    if len(rule.os_users) > OS_USERS_MAX:
        return f"a rule can name at most {OS_USERS_MAX} operating-system users"
    for user in rule.os_users:
        if user != ANY_OS_USER and not (len(user) <= NAME_CHARS_MAX and _OS_USER.fullmatch(user)):
            return f"{user[:40]!r} is not an operating-system user; use a name, a UID or *"
    return validate_role(rule.role)


def validate_permission(permission: Permission) -> str:
    """Return an error message if the permission cannot be checked, otherwise ""."""
    if permission.os_user and permission.action != "run":
        return "an operating-system user applies only to the action `run`"
    if permission.action in SETS:
        return f"{permission.action} is a set; check one of {', '.join(SETS[permission.action])}"
    role = "" if permission.role == ANY_ROLE else permission.role
    return _validate_action(permission.action, "") or validate_role(role)


def _validate_action(action: str, role: str) -> str:
    if action not in ACTIONS:
        return (
            f"unknown action {action[:40]!r}; the actions are {', '.join(ACTIONS)}, "
            f"and the sets are {', '.join(SETS)}"
        )
    if role and action in CLUSTER_ACTIONS:
        return f"the action `{action}` concerns the whole cluster; grant it without a role"
    return ""


def validate_role(role: str) -> str:
    """Return an error message if `role` is neither a role nor empty, otherwise ""."""
    if role in ("", "*"):
        return ""
    names = role.split("/", ROLE_DEPTH_MAX)
    if len(names) > ROLE_DEPTH_MAX:
        return f"role {role[:140]!r} is more than {ROLE_DEPTH_MAX} levels deep"
    if names[-1] in ("*", "**"):
        return f"role {role[:140]!r}: a rule already covers sub-roles, so leave out the wildcard"
    error = next(filter(None, map(check_id, names)), None)
    return f"role {role[:140]!r} is not valid: {error}" if error else ""
