"""Enforce the quotas of one space and of all spaces of one owner."""

from protocol.support.decision import Refused
from rlog.kv.messages import SpaceQuotas
from rlog.kv.records import Space, SpaceLimits, SpaceReason, Spaces, Usage

RESERVE_BYTES_PER_KEY = 16 << 10  # The reserve holds the large keys of snapshots.


def check_spaces(spaces: Spaces, owner: str, limits: SpaceLimits) -> Refused | None:
    """Refuse a new space if the owner has reached the limit."""
    count = spaces.usage.get(owner, Usage()).spaces
    if count < limits.spaces_max:
        return None
    text = f"{owner or 'the anonymous owner'} has {count} spaces; the limit is {limits.spaces_max}"
    return Refused(SpaceReason.TOO_MANY, text)


def check_claims(spaces: Spaces, owner: str, limits: SpaceLimits) -> Refused | None:
    """Refuse a new lease or journal if the owner has reached the limit."""
    count = spaces.usage.get(owner, Usage()).claims
    if count < limits.owner_claims_max:
        return None
    text = f"{owner or 'the anonymous owner'} has {count} leases and journals in all spaces"
    return Refused(SpaceReason.TOO_MANY, f"{text}; the limit is {limits.owner_claims_max}")


def check_room(
    spaces: Spaces,
    name: str,
    space: Space,
    more: tuple[int, int],
    limits: SpaceLimits,
    *,
    uses_reserve: bool = False,
) -> Refused | None:
    """Refuse growth by `more` (keys, bytes) if it exceeds a quota. Shrinking is always allowed.

    A writer that uses the reserve limits its own growth, because only it can tell a new workload
    from the record of a deletion. The owner's quota plus the reserve is then the only limit.
    """
    keys, size = more
    owned = spaces.usage.get(space.owner) or Usage()
    reserve = limits.owner_reserve_bytes if uses_reserve else 0
    bounds = (
        (keys, len(space.items), limits.keys_max, "keys", False),
        (size, space.size_bytes, limits.bytes_max, "bytes", False),
        (keys, owned.keys, limits.owner_keys_max + reserve // RESERVE_BYTES_PER_KEY, "keys", True),
        (size, owned.size_bytes, limits.owner_bytes_max + reserve, "bytes", True),
    )
    for added, present, most, unit, is_of_owner in bounds:
        if added > 0 and present + added > most and (is_of_owner or not uses_reserve):
            owner = space.owner or "the anonymous owner"
            subject = f"{owner} in all spaces" if is_of_owner else f"space {name}"
            text = f"{subject} would have {present + added} {unit}; the limit is {most}"
            remedy = "delete keys or truncate journals"
            return Refused(SpaceReason.OVER_QUOTA, f"{text}: {remedy}")
    return None


def report_quotas(spaces: Spaces, name: str, limits: SpaceLimits) -> SpaceQuotas:
    """Return the limits that a writer needs to refuse growth before the log would."""
    space = spaces.by_name.get(name)
    return SpaceQuotas(
        space_bytes=limits.bytes_max,
        scheduler_bytes=limits.scheduler_bytes_max,
        principal_bytes=limits.owner_bytes_max,
        reserve_bytes=limits.owner_reserve_bytes,
        elsewhere_bytes=spaces.usage[space.owner].size_bytes - space.size_bytes if space else 0,
    )
