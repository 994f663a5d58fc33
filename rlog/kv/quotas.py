"""Enforce the quotas of one space and of all spaces of one owner."""

from protocol.support.decision import Refused
from rlog.kv.records import Space, SpaceLimits, SpaceReason, Spaces, Usage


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
    spaces: Spaces, name: str, space: Space, more: tuple[int, int], limits: SpaceLimits
) -> Refused | None:
    """Refuse growth by `more` (keys, bytes) if it exceeds a quota. Shrinking is always allowed."""
    keys, size = more
    owned = spaces.usage.get(space.owner) or Usage()
    bounds = (
        (keys, len(space.items), limits.keys_max, "keys", False),
        (size, space.size_bytes, limits.bytes_max, "bytes", False),
        (keys, owned.keys, limits.owner_keys_max, "keys", True),
        (size, owned.size_bytes, limits.owner_bytes_max, "bytes", True),
    )
    for added, present, most, unit, is_of_owner in bounds:
        if added > 0 and present + added > most:
            owner = space.owner or "the anonymous owner"
            subject = f"{owner} in all spaces" if is_of_owner else f"space {name}"
            text = f"{subject} would have {present + added} {unit}; the limit is {most}"
            remedy = "delete keys or truncate journals"
            return Refused(SpaceReason.OVER_QUOTA, f"{text}: {remedy}")
    return None
