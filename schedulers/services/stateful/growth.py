"""Estimate the bytes that changes of stateful sets add to the store."""

from collections import Counter
from collections.abc import Iterable, Sequence

from schedulers.sdk import stored_size
from schedulers.services.stateful.changes import is_reduced
from schedulers.services.stateful.controller import StatefulSets
from schedulers.services.stateful.records import StatefulSet
from schedulers.services.stateful.specs import base_spec
from schedulers.services.storage import instance_bytes

MEMBER_BYTES = 512  # the addresses of a member and of its predecessor
RESULT_BYTES = 512  # of a command on one member


def growth_of(sets: StatefulSets, records: Iterable[StatefulSet]) -> Counter[str]:
    """Return the bytes by role that these records add. Scaling down adds none.

    Members are started one at a time, so the room of those that still wait is counted too.
    """
    growth: Counter[str] = Counter()
    for new in records:
        old = sets.records.get(new.id)
        if old is not None and is_reduced(old.definition, new.definition):
            continue
        added = max(0, new.definition.instances - (len(old.members) if old else 0))
        size = stored_size(new) + added * _member_bytes(sets, new)
        if old is not None:
            # Each member's spec is replaced, and the old one is freed within a minute.
            difference = stored_size(new.definition) - stored_size(old.definition)
            size = size - stored_size(old) + len(old.members) * difference
        growth[sets.role_of(new)] += size
    for stored in sets.records.values():
        waiting = sum(not each.version for each in stored.active)
        if waiting and growth[role := sets.role_of(stored)] > 0:
            growth[role] += waiting * (stored_size(stored.definition) + MEMBER_BYTES)
    return growth


def run_bytes(stateful: StatefulSet, arguments: Sequence[str]) -> int:
    """Return the bytes that a command adds: its spec, its arguments and its results."""
    results = stateful.definition.instances * RESULT_BYTES
    return stored_size(stateful.definition) + 2 * stored_size(arguments) + results


def _member_bytes(sets: StatefulSets, stateful: StatefulSet) -> int:
    """Each member has a spec of its own, because the spec holds its ports."""
    spec = base_spec(stateful.definition, sets.roles.implicit)
    return stored_size(spec) + instance_bytes(spec) + MEMBER_BYTES
