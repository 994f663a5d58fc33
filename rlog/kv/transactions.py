"""Transactions: changes that are applied atomically if their conditions and fences hold."""

from protocol.support.decision import Refused
from rlog.kv.messages import Change, Fence, Revision, SpaceChanged, SpaceOpened, Transact
from rlog.kv.quotas import check_room, check_spaces
from rlog.kv.records import (
    TOKEN_CHARS_MAX,
    Space,
    SpaceLimits,
    SpaceReason,
    Spaces,
    Stored,
    find_result,
    is_token,
    new_space,
    record_result,
    weigh,
    weigh_changes,
    weigh_key,
)
from rlog.kv.watch_history import keep_history


def find_space(spaces: Spaces, name: str, principal: str) -> Space | Refused | None:
    """Return the principal's space, or None if it does not exist. Refuses: OTHER_OWNER."""
    space = spaces.by_name.get(name)
    if space is not None and space.owner != principal:
        text = f"space {name} belongs to {space.owner or 'the anonymous owner'}, not {principal}"
        return Refused(SpaceReason.OTHER_OWNER, text)
    return space


def open_space(
    spaces: Spaces, name: str, principal: str, limits: SpaceLimits
) -> tuple[SpaceOpened, ...] | Refused:
    """Return the event that creates the space for this principal, unless it already exists.

    Refuses: BAD_NAME, OTHER_OWNER, TOO_MANY.
    """
    if refused := check_name("space", name, limits):
        return refused
    found = find_space(spaces, name, principal)
    if isinstance(found, Refused):
        return found
    if found is not None:
        return ()
    return check_spaces(spaces, principal, limits) or (SpaceOpened(name, principal),)


def decide_transact(
    spaces: Spaces, call: Transact, principal: str, limits: SpaceLimits
) -> tuple[tuple[SpaceOpened | SpaceChanged, ...], int] | Refused:
    """Return a transaction's events and the revision that its changes get.

    Refuses: BAD_NAME, OTHER_OWNER, TOO_MANY, CONFLICT, FENCED, OVER_QUOTA.
    """
    if (known := find_result(spaces, principal, call.token)) is not None:
        return (), known
    opened = open_space(spaces, call.space, principal, limits)
    if isinstance(opened, Refused):
        return opened
    space = spaces.by_name.get(call.space) or new_space(spaces, principal)
    weight = weigh_changes(call.changes)
    refused = (
        check_token(call.token)
        or _check_shape(call, weight, limits)
        or check_fences(space, call.fences)
        or _check_conditions(space, call)
        or _check_leases(space, call)
        or _check_quota(spaces, space, call, limits)
    )
    if refused:
        return refused
    if not call.changes:
        return (), 0 if opened else space.revision
    return (*opened, SpaceChanged(call.space, call.token, call.changes)), space.revision + 1


def apply_opened(spaces: Spaces, event: SpaceOpened) -> None:
    spaces.by_name[event.space] = new_space(spaces, event.owner)


def apply_changed(spaces: Spaces, event: SpaceChanged) -> None:
    space = spaces.by_name[event.space]
    change_space(space, event.changes)
    record_result(spaces, space.owner, event.token, space.revision)


def change_space(space: Space, changes: tuple[Change, ...]) -> None:
    """Apply the changes as one revision."""
    space.revision += 1
    items, revision = space.items, space.revision
    weight = 0  # The changes' size in the watch history.
    for change in changes:
        key, value = change.key, change.value
        of_key = weigh_key(key)
        weight += of_key + len(value)
        stored = items.pop(key, None)
        if stored is not None:
            space.size_bytes -= of_key + len(stored.value)
            if stored.lease:
                space.leases[stored.lease].keys.pop(key, None)
        if not change.is_expunged:
            items[key] = Stored(value, revision, change.lease)
            space.size_bytes += of_key + len(value)
            if change.lease:
                space.leases[change.lease].keys[key] = None
    keep_history(space, Revision(revision, changes), weight)


def check_name(kind: str, name: str, limits: SpaceLimits) -> Refused | None:
    """Refuse a name that is empty, too long or not printable."""
    if 0 < len(name) <= limits.name_chars_max and name.isprintable():
        return None
    text = f"{kind} {name[:64]!r} must have 1 to {limits.name_chars_max} printable characters"
    return Refused(SpaceReason.BAD_NAME, text)


def check_token(token: str) -> Refused | None:
    """Refuse an invalid idempotency token. The token is optional."""
    if not token or is_token(token):
        return None
    text = f"token {token[:64]!r} must have at most {TOKEN_CHARS_MAX} ASCII characters"
    return Refused(SpaceReason.BAD_NAME, text)


def _check_shape(call: Transact, weight: int, limits: SpaceLimits) -> Refused | None:
    parts = max(len(call.changes), len(call.conditions), len(call.fences))
    if parts > limits.changes_max:
        text = (
            f"{parts} changes or conditions in one transaction; the limit is {limits.changes_max}"
        )
        return Refused(SpaceReason.TOO_MANY, text)
    keys: dict[str, None] = {}
    for change in call.changes:
        key = change.key
        if refused := check_name("key", key, limits):
            return refused
        if key in keys:
            return Refused(SpaceReason.CONFLICT, f"key {key} is changed twice in one transaction")
        keys[key] = None
        if len(change.value) > limits.value_bytes_max:
            text = f"{key}: {len(change.value)} bytes; the limit is {limits.value_bytes_max}"
            return Refused(SpaceReason.OVER_QUOTA, text)
    if weight > limits.transaction_bytes_max:
        text = f"{weight} bytes in one transaction; the limit is {limits.transaction_bytes_max}"
        return Refused(SpaceReason.OVER_QUOTA, text)
    return None


def check_fences(space: Space, fences: tuple[Fence, ...]) -> Refused | None:
    """Refuse unless every lease is held with the given token."""
    for fence in fences:
        lease = space.leases.get(fence.lease)
        if lease is None or lease.token != fence.token:
            return fenced(fence.lease, fence.token)
    return None


def fenced(lease: str, token: int) -> Refused:
    """Return the refusal for a former holder of a lease."""
    return Refused(SpaceReason.FENCED, f"lease {lease[:64]} is not held with token {token}")


def _check_conditions(space: Space, call: Transact) -> Refused | None:
    for condition in call.conditions:
        stored = space.items.get(condition.key)
        version = stored.version if stored else 0
        if version != condition.version:
            text = f"{condition.key[:64]} has version {version}, not {condition.version}"
            return Refused(SpaceReason.CONFLICT, text)
    return None


def _check_leases(space: Space, call: Transact) -> Refused | None:
    for change in call.changes:
        if change.lease and change.lease not in space.leases:
            return Refused(SpaceReason.FENCED, f"lease {change.lease[:64]} is not held")
    return None


def _check_quota(
    spaces: Spaces, space: Space, call: Transact, limits: SpaceLimits
) -> Refused | None:
    keys = size = 0  # Net growth.
    for change in call.changes:
        stored = space.items.get(change.key)
        if stored is not None:
            keys, size = keys - 1, size - weigh(change.key, stored.value)
        if not change.is_expunged:
            keys, size = keys + 1, size + weigh(change.key, change.value)
    return check_room(
        spaces, call.space, space, (keys, size), limits, uses_reserve=call.uses_reserve
    )
