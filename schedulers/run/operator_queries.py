"""Operator API queries that `quorate run` uses to explain delays."""

from collections.abc import Collection

from protocol.messages.operator import (
    ListVolumes,
    Volumes,
)
from protocol.security.handshake import LinkIdentity
from schedulers.task_io.queries import find_findings, query

# The findings that explain a delay, best first, each with a hint. A job that needs specific ports
# sends no request, so the masters report only the last two for it.
QUOTA_HINT = "`quorate quota list` shows the quotas"
AGENTS_HINT = "`quorate agent list` shows the available resources"
DELAYS = {
    "QUOTA_BLOCKS": QUOTA_HINT,
    "SHORTAGE": AGENTS_HINT,
    "HELD": AGENTS_HINT,
    "LIMIT_REACHED": QUOTA_HINT,
    "KEPT_BY_QUOTAS": QUOTA_HINT,
}
VOLUME_HINT = "`quorate volume list` shows the volumes, and `quorate volume create` creates one"


async def find_shortage(masters: tuple[str, ...], identity: LinkIdentity, framework_id: str) -> str:
    """Return the masters' explanation of a framework's delay with a hint, or "" if none."""
    texts = await find_findings(masters, identity, framework_id)
    reason = next((each for each in DELAYS if each in texts), "")
    if not reason:
        return ""
    subject = "the free resources are " if reason in ("HELD", "KEPT_BY_QUOTAS") else ""
    return f"{subject}{texts[reason]}; {DELAYS[reason]}"


async def find_absent_volume(
    masters: tuple[str, ...], identity: LinkIdentity, names: Collection[str], role: str
) -> str | None:
    """Return an error if the role lacks a volume, "" if it has all, or None if the query fails."""
    # Maps each volume ID to the roles that own a volume with that ID.
    roles: dict[str, dict[str, None]] = {}
    request, is_more = ListVolumes(), True
    while is_more:
        answer = await query(masters, identity, request)
        if not isinstance(answer, Volumes):
            return None
        for each in answer.volumes:
            roles.setdefault(each.volume.id, {})[each.volume.role] = None
            request = ListVolumes(after=f"{each.agent_id}/{each.volume.id}")
        is_more = answer.is_more
    for name in names:
        owners = roles.get(name, {})
        if not any(f"{role}/".startswith(f"{owner}/") for owner in owners):
            why = (
                f"it belongs to role {' and '.join(owners)}, so pass --role"
                if owners
                else VOLUME_HINT
            )
            return f"role {role} has no volume {name!r}; {why}"
    return ""
