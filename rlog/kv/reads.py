"""Read-only requests: fetch values, list keys, read changes and describe spaces."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import accumulate, takewhile
from typing import TypeAlias, TypeVar

from protocol.support.decision import Refused
from rlog.kv.journals import read
from rlog.kv.messages import (
    Changes,
    DescribeSpace,
    Fetch,
    Fetched,
    Item,
    JournalView,
    LeaseView,
    ListNames,
    Names,
    ReadChanges,
    ReadRecords,
    Records,
    Revision,
    SpaceDescribed,
)
from rlog.kv.packed import pack, pack_names, pack_numbers, unpack_names
from rlog.kv.records import (
    Space,
    SpaceReason,
    Spaces,
    new_journal,
    weigh,
    weigh_keys,
    weigh_revision,
)
from rlog.kv.transactions import find_space

NAMES_MAX = KEYS_MAX = 1000  # Per response.
DESCRIBED_MAX = 1000  # Leases per response, and likewise journals.
READS = (Fetch, ListNames, ReadChanges, ReadRecords, DescribeSpace)
SpaceRead: TypeAlias = Fetch | ListNames | ReadChanges | ReadRecords | DescribeSpace
BYTES_MAX = 512 << 10  # Per response. The first item is always included.
LISTED_KEYS_PER_OPERATION = 200  # Listing this many keys costs as much as one operation.
BYTES_PER_CHAR = 4  # The maximum in UTF-8.
T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class SpaceView:
    """Summary statistics of one space."""

    space: str
    owner: str
    revision: int
    keys: int
    size_bytes: int
    leases: int
    journals: int


def view_spaces(spaces: Spaces) -> tuple[SpaceView, ...]:
    """Return a summary of every space, sorted by name."""
    return tuple(
        SpaceView(
            space=name,
            owner=space.owner,
            revision=space.revision,
            keys=len(space.items),
            size_bytes=space.size_bytes,
            leases=len(space.leases),
            journals=len(space.journals),
        )
        for name, space in sorted(spaces.by_name.items())
    )


def view(
    spaces: Spaces, request: SpaceRead, principal: str
) -> Fetched | Names | Changes | Records | SpaceDescribed | Refused:
    """Return the response to a read. A space that does not exist reads as empty at revision 0.

    Refuses: OTHER_OWNER, COMPACTED, WRONG_POSITION.
    """
    found = find_space(spaces, request.space, principal)
    if isinstance(found, Refused):
        return found
    space = found or Space(principal)
    match request:
        case Fetch():
            return _fetch(space, request)
        case ListNames():
            return _list(space, request)
        case ReadChanges():
            return _read_changes(space, request)
        case ReadRecords():
            return read(space, request, new_journal(spaces))
        case DescribeSpace():
            return _describe(space, request)


def _fetch(space: Space, request: Fetch) -> Fetched:
    """Return as many keys as fit in one response. The client requests the rest again."""
    requested = unpack_names(request.keys)[:KEYS_MAX]
    found = {key: stored for key in requested if (stored := space.items.get(key)) is not None}
    if weigh_keys(tuple(found)) + sum([len(each.value) for each in found.values()]) > BYTES_MAX:
        sizes = accumulate(weigh(key, stored.value) for key, stored in found.items())
        first_too_much = max(1, sum(size <= BYTES_MAX for size in sizes))
        for key in tuple(found)[first_too_much:]:
            del found[key]
        requested = list(takewhile(lambda key: key in found or key not in space.items, requested))
    plain = {key: stored for key, stored in found.items() if not stored.lease}
    return Fetched(
        request.call,
        tuple(Item(k, s.value, s.version, s.lease) for k, s in found.items() if s.lease),
        space.revision,
        len(requested),
        pack_names(plain),
        pack([stored.value for stored in plain.values()]),
        pack_numbers([stored.version for stored in plain.values()]),
    )


def cost_of(spaces: Spaces, request: SpaceRead) -> int:
    """Return the number of operations that the read counts toward its principal's rate limit."""
    space = spaces.by_name.get(request.space)
    if not isinstance(request, ListNames) or space is None:
        return 1
    return 1 + len(space.items) // LISTED_KEYS_PER_OPERATION


def _list(space: Space, request: ListNames) -> Names:
    prefix, after = request.prefix, request.after
    found = [key for key in space.items if key > after and key.startswith(prefix)]
    names = sorted(found)
    page = tuple(names[:NAMES_MAX])
    return Names(request.call, page, len(names) > NAMES_MAX, space.revision)


def _describe(space: Space, request: DescribeSpace) -> SpaceDescribed:
    leases = [
        LeaseView(name, lease.holder, lease.token, lease.ttl_ns, len(lease.keys))
        for name, lease in sorted(space.leases.items())[:DESCRIBED_MAX]
    ]
    journals = [
        JournalView(name, each.writer, each.epoch, each.first, each.next, each.length)
        for name, each in sorted(space.journals.items())[:DESCRIBED_MAX]
    ]
    return SpaceDescribed(
        request.call,
        _fitting(leases, lambda view: len(view.name) + len(view.holder)),
        _fitting(journals, lambda view: len(view.name) + len(view.writer)),
    )


def _fitting(views: Sequence[T], weigh_chars: Callable[[T], int]) -> tuple[T, ...]:
    """Return the leading views that fit in half of a response."""
    sizes = accumulate(BYTES_PER_CHAR * weigh_chars(view) for view in views)
    return tuple(view for view, size in zip(views, sizes, strict=True) if size <= BYTES_MAX // 2)


def _read_changes(space: Space, request: ReadChanges) -> Changes | Refused:
    """Return complete revisions in order, as many as fit in one response.

    Revision 0 means the empty space before its first revision, even if its numbering began higher.
    """
    after = request.after or space.born
    if after < space.compacted:
        text = f"changes up to revision {space.compacted} were compacted; read all keys again"
        return Refused(SpaceReason.COMPACTED, text)
    if after and not space.revision:
        text = f"space {request.space[:64]} was removed; read all keys again"
        return Refused(SpaceReason.COMPACTED, text)
    revisions: list[Revision] = []
    size, until = 0, min(after, space.revision)
    for each in space.history[after - space.compacted :]:
        matching = _filter_by_prefix(request.prefix, each)
        size += weigh_revision(matching)
        if revisions and size > BYTES_MAX:
            break
        until = each.number
        if matching.changes or matching.keys:
            revisions.append(matching)
    return Changes(request.call, tuple(revisions), until, until < space.revision)


def _filter_by_prefix(prefix: str, revision: Revision) -> Revision:
    """Return the revision with only the changes to keys that start with `prefix`."""
    if not prefix:
        return revision
    changes = tuple(change for change in revision.changes if change.key.startswith(prefix))
    stored = zip(revision.keys, revision.values, strict=True)
    kept = [(key, value) for key, value in stored if key.startswith(prefix)]
    keys, values = tuple(key for key, _ in kept), tuple(value for _, value in kept)
    return Revision(revision.number, changes, keys, values)
