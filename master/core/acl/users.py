"""Adds, rotates and removes the principals in the log, and sets their groups."""

from dataclasses import replace
from typing import TypeAlias

from master.core.acl.records import Access, FilePrincipals, User
from master.core.events import Event, GroupsSet, UserAdded, UserRemoved, UserRotated
from master.core.settings import DAY_NS
from master.core.state import State
from protocol.messages.operator import AddUser, RemoveUser, RotateUser, SetGroups
from protocol.messages.values import SecretVerifier
from protocol.model.access import validate_groups, validate_name
from protocol.model.bounds import check_count, check_duration, format_duration
from protocol.model.identities import validate_verifier
from protocol.model.reasons import Reason
from protocol.support.decision import Refused

USERS_MAX = 10_000
OVERLAP_NS_MAX = 90 * DAY_NS

# The events of a change to access control, and the text of its response.
Planned: TypeAlias = tuple[tuple[Event, ...], str] | Refused


def plan_add(access: Access, request: AddUser, file: FilePrincipals) -> Planned:
    """Refuses: BAD_NAME, BAD_VERIFIER, USER_EXISTS, TOO_MANY."""
    name = request.name
    if error := validate_name(name) or validate_groups(request.groups):
        return Refused(Reason.BAD_NAME, error)
    if name in file.masters:
        text = f"{name} has the role replica in the masters' credentials file; choose another name"
        return Refused(Reason.USER_EXISTS, text)
    if name in access.users:
        text = f"principal {name} exists; `quorate user rotate {name}` changes its secret"
        return Refused(Reason.USER_EXISTS, text)
    if refused := _check_verifier(request.verifier) or check_count(
        "principals", len(access.users) + 1, USERS_MAX
    ):
        return refused
    groups = tuple(sorted(set(request.groups)))
    text = f"added principal {name}" + (f" in {', '.join(groups)}" if groups else "")
    if name in file.names:
        text += "; it replaces the entry in the credentials file, and the rules now apply to it"
    return (UserAdded(name, request.verifier, groups),), text


def plan_rotate(access: Access, request: RotateUser, file: FilePrincipals, wall_ns: int) -> Planned:
    """Refuses: UNKNOWN_USER, BAD_VERIFIER, BAD_DURATION."""
    name, verifier = request.name, request.verifier
    user = access.users.get(name)
    if user is None:
        return _unknown(access, name, file)
    if refused := _check_verifier(verifier) or check_duration(
        "the overlap", request.overlap_ns, OVERLAP_NS_MAX
    ):
        return refused
    if not request.overlap_ns:
        text = f"changed the secret of {name}; the previous secret is no longer valid"
        return (UserRotated(name, verifier),), text
    # A client receives one salt before it proves either secret.
    if (verifier.salt, verifier.iterations) != (user.verifier.salt, user.verifier.iterations):
        text = f"an overlap needs a verifier with the present salt and iterations of {name}"
        return Refused(Reason.BAD_VERIFIER, text)
    if verifier == user.verifier:
        return (), f"the secret of {name} is unchanged"
    overlap = format_duration(request.overlap_ns)
    text = f"changed the secret of {name}; the previous secret stays valid for {overlap}"
    return (UserRotated(name, verifier, wall_ns + request.overlap_ns),), text


def plan_remove(access: Access, request: RemoveUser, file: FilePrincipals) -> Planned:
    """Refuses: UNKNOWN_USER."""
    name = request.name
    if name not in access.users and name not in access.agents:
        return _unknown(access, name, file)
    text = f"removed principal {name}" + (" and its rules" if name in access.rules else "")
    if name in file.names:
        rights = "without rules" if access.is_enforced else "with all rights"
        text += f"; its entry in the masters' credentials file is valid again, {rights}: delete it"
    return (UserRemoved(name),), text


def plan_groups(access: Access, request: SetGroups, file: FilePrincipals) -> Planned:
    """Refuses: UNKNOWN_USER, BAD_NAME."""
    user = access.users.get(request.name)
    if user is None:
        return _unknown(access, request.name, file)
    if error := validate_groups(request.groups):
        return Refused(Reason.BAD_NAME, error)
    groups = tuple(sorted(set(request.groups)))
    text = f"{request.name} is in {', '.join(groups) or 'no group'}"
    return () if groups == user.groups else (GroupsSet(request.name, groups),), text


def apply_user_added(state: State, event: UserAdded) -> None:
    access = state.access
    access.users[event.name] = User(event.verifier, state.now_ns, event.groups)
    access.is_used = True


def apply_user_rotated(state: State, event: UserRotated) -> None:
    access = state.access
    user = access.users[event.name]
    access.users[event.name] = replace(
        user,
        verifier=event.verifier,
        rotated_ns=state.now_ns,
        previous=user.verifier if event.overlap_until_ns else None,
        overlap_until_ns=event.overlap_until_ns,
    )
    access.revocations += 1


def apply_user_removed(state: State, event: UserRemoved) -> None:
    access = state.access
    access.users.pop(event.name, None)
    access.agents.pop(event.name, None)
    access.rules.pop(event.name, None)
    access.revocations += 1


def apply_groups_set(state: State, event: GroupsSet) -> None:
    users = state.access.users
    users[event.name] = replace(users[event.name], groups=event.groups)


def _check_verifier(verifier: SecretVerifier) -> Refused | None:
    error = "" if verifier == SecretVerifier() else validate_verifier(verifier)
    return Refused(Reason.BAD_VERIFIER, error) if error else None


def _unknown(access: Access, name: str, file: FilePrincipals) -> Refused:
    if name in access.agents:
        text = f"{name} belongs to an agent; to change it, remove it and let the agent join again"
    elif name in file.names:
        text = (
            f"{name} is in the masters' credentials file and not in the log; edit that file, "
            "or move the principal to the log with `quorate user import`"
        )
    else:
        text = f"there is no principal {name[:140]!r}; see `quorate user list`"
    return Refused(Reason.UNKNOWN_USER, text)
