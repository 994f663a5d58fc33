"""The fast path for the most common request: unconditional stores, handled in columnar form."""

from itertools import repeat

from protocol.support.decision import Refused
from rlog.kv.messages import (
    Change,
    KeysStored,
    Revision,
    SpaceChanged,
    SpaceOpened,
    Store,
    Transact,
)
from rlog.kv.packed import count, is_consistent, sizes_of, unpack, unpack_names
from rlog.kv.quotas import check_room
from rlog.kv.records import (
    Space,
    SpaceLimits,
    SpaceReason,
    Spaces,
    Stored,
    find_result,
    new_space,
    record_result,
    weigh_key,
    weigh_keys,
)
from rlog.kv.transactions import check_token, decide_transact, open_space
from rlog.kv.watch_history import keep_history


def decide_store(
    spaces: Spaces, call: Store, principal: str, limits: SpaceLimits
) -> tuple[tuple[SpaceOpened | SpaceChanged | KeysStored, ...], int] | Refused:
    """Return the events and the revision that the stored values get.

    Refuses: the same as a transaction with these changes.
    """
    if (known := find_result(spaces, principal, call.token)) is not None:
        return (), known
    keys = unpack_names(call.keys)
    if not is_consistent(call.values) or len(keys) != count(call.values):
        text = f"{len(keys)} keys do not match {count(call.values)} values"
        return Refused(SpaceReason.BAD_NAME, text)
    opened: tuple[SpaceOpened, ...] | Refused = ()
    space = spaces.by_name.get(call.space)
    if space is None or space.owner != principal:
        opened = open_space(spaces, call.space, principal, limits)
        space = new_space(spaces, principal)
    is_allowed = _is_surely_allowed(spaces, space, call, keys, limits)
    if isinstance(opened, Refused) or not is_allowed:
        changes = tuple(map(Change, keys, unpack(call.values)))
        same = Transact(call.call, call.space, call.token, changes=changes)
        return decide_transact(spaces, same, principal, limits)
    return (*opened, KeysStored(call.space, call.token, call.keys, call.values)), space.revision + 1


def apply_stored(spaces: Spaces, event: KeysStored) -> None:
    """Store the values as one revision."""
    space = spaces.by_name[event.space]
    keys, values, items = tuple(unpack_names(event.keys)), unpack(event.values), space.items
    space.revision += 1
    of_keys, of_values = weigh_keys(keys), len(event.values.contents)
    known = [key for key in keys if key in items]
    of_known = of_keys if len(known) == len(keys) else weigh_keys(known)
    for key in known:
        stored = items[key]
        of_known += len(stored.value)
        if stored.lease:
            space.leases[stored.lease].keys.pop(key, None)
    space.size_bytes += of_keys + of_values - of_known
    items.update(zip(keys, map(Stored, values, repeat(space.revision)), strict=True))
    keep_history(space, Revision(space.revision, (), keys, tuple(values)), of_keys + of_values)
    record_result(spaces, space.owner, event.token, space.revision)


def _is_surely_allowed(
    spaces: Spaces, space: Space, call: Store, keys: list[str], limits: SpaceLimits
) -> bool:
    """Return whether the request passes every check even if all its keys are new."""
    number, names, size = len(keys), "".join(keys), len(call.values.contents)
    weight = weigh_key(names) + size
    return (
        0 < number <= limits.changes_max
        and check_token(call.token) is None
        and names.isprintable()
        and all(keys)
        and len(max(keys, key=len)) <= limits.name_chars_max
        and len(set(keys)) == number
        and (size <= limits.value_bytes_max or max(sizes_of(call.values)) <= limits.value_bytes_max)
        and weight <= limits.transaction_bytes_max
        and check_room(spaces, call.space, space, (number, weight), limits) is None
    )
