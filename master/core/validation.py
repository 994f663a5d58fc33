"""Validation of requests. Each check returns a refusal, or None if the value is valid.

Validated values are written to every master's log, so their sizes are bounded.
"""

from collections.abc import Iterable, Sequence

from master.core.settings import Settings
from protocol.messages.agent import RegisterAgent
from protocol.messages.framework import Subscribe
from protocol.model.access import FRAMEWORK_ROLES_MAX
from protocol.model.bounds import (
    LABELS_MAX,
    check_count,
    check_duration,
    check_labels,
    check_resources,
    check_texts,
)
from protocol.model.ids import check_id
from protocol.model.reasons import Reason
from protocol.resources import format_resources
from protocol.support.decision import Refused

ROLES_MAX = FRAMEWORK_ROLES_MAX
OPERATIONS_MAX = 1000  # Operations in one accept, or kills in one call.
OFFERS_MAX = 100  # Offers in one accept.
RECONCILED_MAX = 10_000
REGISTERED_TASKS_MAX = 100_000
REGISTERED_VOLUMES_MAX = 1000
ROLE_OF_ALL = "*"
ROLE_DEPTH_MAX = 8
STATIC_MAX = 64  # Static reservations of one agent.


def check_subscribe(subscribe: Subscribe, settings: Settings) -> Refused | None:
    """Validate a scheduler's subscription."""
    texts = (
        ("name", subscribe.name),
        ("user", subscribe.user),
        ("hostname", subscribe.hostname),
        ("token", subscribe.token),
    )
    return (
        check_texts(texts)
        or check_roles(subscribe.roles)
        or check_duration(
            "failover timeout", subscribe.failover_timeout_ns, settings.failover_max_ns
        )
        or check_labels(subscribe.labels)
    )


def check_roles(roles: Sequence[str]) -> Refused | None:
    """Validate a framework's list of roles."""
    if not roles:
        return Refused(Reason.BAD_ROLE, "a framework must have at least one role")
    return check_count("roles", len(roles), ROLES_MAX) or _first(map(check_role, roles))


def check_registration(register: RegisterAgent) -> Refused | None:
    """Validate an agent's registration."""
    if error := check_id(register.agent_id):
        return Refused(Reason.BAD_ID, f"agent id {register.agent_id[:140]!r}: {error}")
    texts = (
        ("hostname", register.hostname),
        ("address", register.address),
        ("boot id", register.boot_id),
        ("version", register.version),
        *(("isolation", name) for name in register.isolation),
    )
    return (
        check_texts(texts)
        or check_resources(f"agent {register.agent_id}", register.resources)
        or check_labels(register.attributes)
        or check_count("isolation names", len(register.isolation), LABELS_MAX)
        or _check_static(register)
        or check_count("tasks", len(register.tasks), REGISTERED_TASKS_MAX)
        or check_count("volumes", len(register.volumes), REGISTERED_VOLUMES_MAX)
    )


def _check_static(register: RegisterAgent) -> Refused | None:
    """Check that an agent's static reservations are valid and fit within its resources."""
    roles = [each.role for each in register.reserved]
    owner = f"agent {register.agent_id}"
    refused = check_count("roles with reservations", len(roles), STATIC_MAX) or _first(
        check_reservable(each.role) or check_resources(f"{owner} for {each.role}", each.resources)
        for each in register.reserved
    )
    if refused:
        return refused
    rest = register.resources
    for each in register.reserved:
        if roles.count(each.role) > 1:
            return Refused(Reason.BAD_ROLE, f"{owner} has two reservations for {each.role}")
        if not rest.contains(each.resources):
            text = f"{owner} reserves more than it has: {format_resources(each.resources)}"
            return Refused(Reason.BAD_RESOURCES, f"{text} for {each.role}")
        rest = rest - each.resources
    return None


def check_role(role: str) -> Refused | None:
    """Check that a role is `*` or a path of names such as `eng/search`."""
    names = role.split("/", ROLE_DEPTH_MAX)
    error = None if role == ROLE_OF_ALL else next(filter(None, map(check_id, names)), None)
    if error and len(names) > 1:
        error = f"invalid path component: {error}"
    if len(names) > ROLE_DEPTH_MAX:
        error = f"it is more than {ROLE_DEPTH_MAX} levels deep"
    return Refused(Reason.BAD_ROLE, f"role {role[:140]!r}: {error}") if error else None


def check_reservable(role: str) -> Refused | None:
    """Check that a role is valid and is not `*`."""
    if role == ROLE_OF_ALL:
        return Refused(Reason.BAD_ROLE, f"resources cannot be reserved for role {role}")
    return check_role(role)


def _first(checks: Iterable[Refused | None]) -> Refused | None:
    return next((refused for refused in checks if refused is not None), None)
