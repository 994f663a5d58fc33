"""The state records of the key-value store, with their limits and size accounting."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import IntEnum
from itertools import islice
from typing import ClassVar

from rlog.kv.messages import Change, Packed, Revision
from rlog.kv.packed import count

SECOND_NS = 1_000_000_000


class SpaceReason(IntEnum):
    """The reasons for refusing a key-value request. Clients see these names."""

    BAD_NAME = 1  # The name of a space, key, lease or journal is not valid.
    BAD_DURATION = 2  # A lease's TTL is out of range.
    OTHER_OWNER = 3  # The space belongs to another principal.
    CONFLICT = 4  # A key's version differs from the condition.
    FENCED = 5  # The lease has ended or has another token.
    HELD = 6  # The lease has another holder.
    OVER_QUOTA = 7  # A value, the space or its owner would exceed a size limit.
    TOO_MANY = 8  # A count exceeds its limit.
    COMPACTED = 9  # The requested changes are no longer retained.
    UNKNOWN_SPACE = 10  # No space has this name.
    WRONG_POSITION = 11  # The position is not the journal's next, or is beyond its end.
    UPGRADE_UNFINISHED = 12  # Some member does not support the entry that would be written.
    BAD_RECORDS = 13  # The record sizes do not add up to the contents.


@dataclass(frozen=True, slots=True)
class SpaceLimits:
    """Key-value limits. They can differ between leaders, so only `decide` uses them."""

    spaces_max: int = 1000  # Per owner.
    owner_keys_max: int = 100_000  # Across all spaces of one owner.
    owner_bytes_max: int = 256 << 20  # Across all spaces of one owner: 16 full spaces.
    # Beyond `owner_bytes_max`, for writes that use the reserve. It equals that limit's default, so
    # that a scheduler still starts and deletes however far the limit is lowered.
    owner_reserve_bytes: int = 256 << 20
    scheduler_bytes_max: int = 192 << 20  # Reported to schedulers, which enforce it themselves.
    keys_max: int = 10_000
    bytes_max: int = 16 << 20  # Keys, values and records of one space.
    value_bytes_max: int = 256 << 10  # A transaction must fit in one log entry of 896 KiB.
    transaction_bytes_max: int = 512 << 10
    changes_max: int = 256  # Per transaction; the same limit applies to conditions.
    name_chars_max: int = 512  # For the names of spaces, keys and leases.
    leases_max: int = 100
    journals_max: int = 100
    owner_claims_max: int = 10_000  # Leases and journals across all spaces of one owner.
    records_max: int = 1024  # Per append.
    ttl_ns_min: int = SECOND_NS // 10  # Must be many times a round trip plus an fsync.
    ttl_ns_max: int = 86_400 * SECOND_NS


# Idempotency tokens remembered per principal. This must be equal on every replica, so it is not a
# setting. A client retries for 10 s, during which a principal may send 2,000 requests per second
# after a burst of 4,000; evicting a token sooner could apply a request twice. Tokens are evicted in
# batches, because finding a dict's first key scans past all deleted entries.
TOKENS_MAX = 25_000
TOKENS_EVICTED = 1_000
TOKEN_CHARS_MAX = 32  # Enough for 16 bytes in hexadecimal.
SPACELESS_PRINCIPALS_MAX = 1000  # Principals without a space whose tokens are remembered.


@dataclass(slots=True)
class Stored:
    """A key's value. Its version is the revision that wrote it."""

    value: bytes
    version: int
    lease: str = ""


@dataclass(slots=True)
class Lease:
    """A held lease. Its token is a revision, so a later holder's token is higher."""

    holder: str
    token: int
    ttl_ns: int
    keys: dict[str, None] = field(default_factory=dict)  # Deleted when the lease ends.


@dataclass(slots=True)
class RecordBatch:
    """Records that were appended together, with the position of the first."""

    first: int
    records: Packed

    @property
    def next(self) -> int:
        """The position after the last record."""
        return self.first + count(self.records)


@dataclass(slots=True)
class Journal:
    """A journal's records in order. A restore can leave a gap between two batches."""

    epoch: int = 0  # The revision of the latest claim. Only that claim's writer may append.
    writer: str = ""
    next: int = 1
    born: int = 0  # The position before the journal's first position.
    length: int = 0  # The number of retained records.
    batches: list[RecordBatch] = field(default_factory=list)

    @property
    def first(self) -> int:
        """The position of the first retained record."""
        return self.batches[0].first if self.batches else self.next


@dataclass(slots=True)
class Space:
    """A namespace of keys, leases and journals that belongs to one principal."""

    # Older snapshots have this key. `Spaces` recomputes its successor, `history_weight`.
    RETIRED_KEYS: ClassVar[tuple[str, ...]] = ("history_bytes",)

    owner: str
    revision: int = 0  # Increases with each change and is never reused.
    items: dict[str, Stored] = field(default_factory=dict)
    size_bytes: int = 0
    leases: dict[str, Lease] = field(default_factory=dict)
    journals: dict[str, Journal] = field(default_factory=dict)
    # Only in older snapshots; `Spaces` moves them to `answered`.
    tokens: dict[str, int] = field(default_factory=dict)
    history: list[Revision] = field(default_factory=list)  # Every revision after `compacted`.
    history_weight: int = 0
    changed_last: int = 0  # The value of `Spaces.changes` at this space's latest change.
    compacted: int = 0  # The latest revision that was dropped from the history.
    born: int = 0  # The revision of the empty space, before its first change.

    def forget_history(self) -> None:
        """Drop the watch history. Watchers behind the current revision then get COMPACTED."""
        self.compacted = self.revision
        self.history.clear()
        self.history_weight = 0


@dataclass(slots=True)
class Usage:
    """One owner's totals across all of its spaces."""

    spaces: int = 0
    keys: int = 0
    size_bytes: int = 0
    claims: int = 0  # Leases and journals.
    history_weight: int = 0


@dataclass(slots=True)
class Spaces:
    """All spaces by name."""

    by_name: dict[str, Space] = field(default_factory=dict)
    changes: int = 0  # The number of changes to all spaces so far.
    # New spaces and journals start here, so that numbers of removed ones are not reused.
    floor: int = 0
    usage: dict[str, Usage] = field(default_factory=dict)  # By owner.
    # Results by principal and idempotency token, oldest first. They outlive the space, because a
    # retry can arrive after its removal.
    answered: dict[str, dict[str, int]] = field(default_factory=dict)

    def __post_init__(self) -> None:
        """Recompute derived values and migrate the per-space tokens of older snapshots."""
        self.usage = {}
        for name, space in self.by_name.items():
            if space.history and not space.history_weight:
                space.history_weight = sum(map(weigh_revision, space.history))
            self.count(name, 1)
        for space in self.by_name.values():
            for token, answer in space.tokens.items():
                record_result(self, space.owner, token, answer)
            space.tokens = {}

    def count(self, name: str, times: int) -> None:
        """Add a space to its owner's usage (`times` 1) or subtract it (-1), if it exists."""
        space = self.by_name.get(name)
        if space is None:
            return
        usage = self.usage.get(space.owner)
        if usage is None:
            usage = self.usage[space.owner] = Usage()
        usage.spaces += times
        usage.keys += times * len(space.items)
        usage.size_bytes += times * space.size_bytes
        usage.claims += times * (len(space.leases) + len(space.journals))
        usage.history_weight += times * space.history_weight


def new_space(spaces: Spaces, owner: str) -> Space:
    """Return an empty space whose revisions start above those of every removed space."""
    floor = spaces.floor
    return Space(owner, revision=floor, compacted=floor, born=floor)


def new_journal(spaces: Spaces) -> Journal:
    """Return an empty journal whose positions start above those of every removed journal."""
    return Journal(next=spaces.floor + 1, born=spaces.floor)


def find_result(spaces: Spaces, principal: str, token: str) -> int | None:
    """Return the recorded result of a retried request, or None if the token is new."""
    return spaces.answered.get(principal, {}).get(token)


def record_result(spaces: Spaces, principal: str, token: str, answer: int) -> None:
    """Record a request's result under its idempotency token."""
    if not is_token(token):  # Older logs have longer tokens, which requests can no longer use.
        return
    tokens = spaces.answered.get(principal)
    if tokens is None:
        _evict_spaceless_principals(spaces)
        tokens = spaces.answered[principal] = {}
    tokens[token] = answer
    if len(tokens) > TOKENS_MAX:
        for oldest in tuple(islice(tokens, TOKENS_EVICTED)):
            del tokens[oldest]


def is_token(token: str) -> bool:
    """Return whether the token is valid. Its size is limited because no quota counts it."""
    return 0 < len(token) <= TOKEN_CHARS_MAX and token.isascii()


def _evict_spaceless_principals(spaces: Spaces) -> None:
    """Evict principals that own no space, to make room. Their number is otherwise unbounded."""
    spaceless = [each for each in spaces.answered if each not in spaces.usage]
    for oldest in spaceless[: max(0, len(spaceless) + 1 - SPACELESS_PRINCIPALS_MAX)]:
        del spaces.answered[oldest]


RECORD_BYTES = 64  # Overhead counted per record, so that empty records are limited too.
CHANGE_BYTES = 128  # Memory overhead counted per revision and per change.


def weigh_records(records: Packed) -> int:
    """Return the size that records count toward quotas."""
    return RECORD_BYTES * count(records) + len(records.contents)


def weigh(key: str, value: bytes) -> int:
    """Return the size that a key and its value count toward quotas."""
    return weigh_key(key) + len(value)


def weigh_keys(keys: Sequence[str]) -> int:
    """Return the total size of the keys in UTF-8."""
    return weigh_key("".join(keys))


def weigh_revision(revision: Revision) -> int:
    """Return the size that a revision counts toward the watch history's limit."""
    number = 1 + len(revision.changes) + len(revision.keys)
    stored = weigh_keys(revision.keys) + sum(map(len, revision.values))
    changed = weigh_changes(revision.changes) if revision.changes else 0
    return CHANGE_BYTES * number + changed + stored


def weigh_changes(changes: Sequence[Change]) -> int:
    """Return the total size of the changes' keys and values."""
    return sum(weigh(change.key, change.value) for change in changes)


def weigh_key(key: str) -> int:
    """Return the size of a key in UTF-8."""
    return len(key) if key.isascii() else len(key.encode())
