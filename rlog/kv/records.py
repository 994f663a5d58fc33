"""What spaces are made of, and how much of each there may be."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import IntEnum
from itertools import islice
from typing import ClassVar

from rlog.kv.messages import Change, Packed, Revision
from rlog.kv.packed import count

SECOND_NS = 1_000_000_000


class SpaceReason(IntEnum):
    """Why a space says no: the names that callers see."""

    BAD_NAME = 1
    BAD_DURATION = 2
    OTHER_OWNER = 3
    CONFLICT = 4  # a key has another version than the condition says
    FENCED = 5  # the lease ended, or is held under another token
    HELD = 6  # the lease is somebody else's
    OVER_QUOTA = 7
    TOO_MANY = 8
    COMPACTED = 9  # changes that long ago are not kept
    UNKNOWN_SPACE = 10
    WRONG_POSITION = 11  # a journal goes on elsewhere, or ends before
    UPGRADE_UNFINISHED = 12  # not all members would understand what it writes
    BAD_RECORDS = 13  # their sizes do not make up their contents


@dataclass(frozen=True, slots=True)
class SpaceLimits:
    """Bounds of spaces; they may differ between leaders, so `apply` never sees them."""

    spaces_max: int = 1000  # of one owner
    owner_keys_max: int = 100_000  # of all spaces of one owner
    owner_bytes_max: int = 256 << 20  # the same: sixteen full ones
    keys_max: int = 10_000
    bytes_max: int = 16 << 20  # of a space's keys, values and records
    value_bytes_max: int = 256 << 10  # a transaction is an entry of the log: at most 896 KiB
    transaction_bytes_max: int = 512 << 10
    changes_max: int = 256  # of one transaction, and as many conditions
    name_chars_max: int = 512  # of a space, a key, a lease
    leases_max: int = 100
    journals_max: int = 100
    owner_claims_max: int = 10_000  # leases and journals of all spaces of one owner
    records_max: int = 1024  # of one append
    ttl_ns_min: int = SECOND_NS // 10  # a round trip and an fsync must fit in many times
    ttl_ns_max: int = 86_400 * SECOND_NS


# What is remembered of a principal for its callers who ask again; the same on every replica, so no
# setting. A caller asks again for 10 s, in which a principal may ask 2,000 times a second after a
# burst of 4,000: a token that is forgotten earlier would let a request happen twice. Many are
# forgotten at once, since the first key of a dict is found past all that were deleted before it.
TOKENS_MAX = 25_000
TOKENS_FORGOTTEN = 1_000
TOKEN_CHARS_MAX = 32  # 16 bytes in hexadecimal
STRANGERS_MAX = 1000  # principals that are remembered though they have no space (any more)


@dataclass(slots=True)
class Stored:
    """One key's value; its version is the revision that wrote it."""

    value: bytes
    version: int
    lease: str = ""


@dataclass(slots=True)
class Lease:
    """Held until it ends; its token is a revision, so a later holder's is higher."""

    holder: str
    token: int
    ttl_ns: int
    keys: dict[str, None] = field(default_factory=dict)  # expunged when it ends


@dataclass(slots=True)
class Placed:
    """Records that were appended together, and the position of the first one."""

    first: int
    records: Packed

    @property
    def next(self) -> int:
        """The position after the last one."""
        return self.first + count(self.records)


@dataclass(slots=True)
class Journal:
    """Records in order; between two batches there may be positions that were left out."""

    epoch: int = 0  # the revision of the newest claim: only its writer may append
    writer: str = ""
    next: int = 1
    born: int = 0  # the position before its first one
    length: int = 0  # how many records there are
    batches: list[Placed] = field(default_factory=list)

    @property
    def first(self) -> int:
        """The position of the first record; all before were truncated, or never given."""
        return self.batches[0].first if self.batches else self.next


@dataclass(slots=True)
class Space:
    """What one owner keeps under one name."""

    # Older snapshots have this key. `Spaces` recomputes its successor, `history_weight`.
    RETIRED_KEYS: ClassVar[tuple[str, ...]] = ("history_bytes",)

    owner: str
    revision: int = 0  # counts what changed; never reused
    items: dict[str, Stored] = field(default_factory=dict)
    size_bytes: int = 0
    leases: dict[str, Lease] = field(default_factory=dict)
    journals: dict[str, Journal] = field(default_factory=dict)
    tokens: dict[str, int] = field(default_factory=dict)  # of older snapshots; `Spaces` takes them
    history: list[Revision] = field(default_factory=list)  # all after `compacted`
    history_weight: int = 0
    changed_last: int = 0  # the number of its newest change, of all spaces
    compacted: int = 0  # the last revision that the history does not hold any more
    born: int = 0  # the revision before its first one, when it was empty

    def forget_history(self) -> None:
        """Leave nothing to who has not seen the newest revision."""
        self.compacted = self.revision
        self.history.clear()
        self.history_weight = 0


@dataclass(slots=True)
class Usage:
    """What one owner has in all its spaces."""

    spaces: int = 0
    keys: int = 0
    size_bytes: int = 0
    claims: int = 0  # leases and journals
    history_weight: int = 0


@dataclass(slots=True)
class Spaces:
    """All spaces by name."""

    by_name: dict[str, Space] = field(default_factory=dict)
    changes: int = 0  # so far, of all
    floor: int = 0  # no space and no journal begins below: numbers of removed ones are not reused
    usage: dict[str, Usage] = field(default_factory=dict)  # of every owner of a space
    # Answers by principal and token, oldest first. They outlive the space: who asks again may do so
    # when it was removed.
    answered: dict[str, dict[str, int]] = field(default_factory=dict)

    def __post_init__(self) -> None:
        """Have what older snapshots lack: sums over spaces, weights, and tokens in one place."""
        self.usage = {}
        for name, space in self.by_name.items():
            if space.history and not space.history_weight:
                space.history_weight = sum(map(weigh_revision, space.history))
            self.count(name, 1)
        for space in self.by_name.values():
            for token, answer in space.tokens.items():
                remember(self, space.owner, token, answer)
            space.tokens = {}

    def count(self, name: str, times: int) -> None:
        """Add a space to what its owner has, or take it away; none counts for nothing."""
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
    """Return an empty space that begins above every revision of those that are gone."""
    floor = spaces.floor
    return Space(owner, revision=floor, compacted=floor, born=floor)


def new_journal(spaces: Spaces) -> Journal:
    """Return an empty journal that begins above every position of those that are gone."""
    return Journal(next=spaces.floor + 1, born=spaces.floor)


def recall(spaces: Spaces, principal: str, token: str) -> int | None:
    """Return what a request was answered that is repeated now; None: it is not."""
    return spaces.answered.get(principal, {}).get(token)


def remember(spaces: Spaces, principal: str, token: str, answer: int) -> None:
    """Know a request again when it is repeated."""
    if not is_token(token):  # logs of before have longer ones, which nobody may repeat any more
        return
    tokens = spaces.answered.get(principal)
    if tokens is None:
        _forget_strangers(spaces)
        tokens = spaces.answered[principal] = {}
    tokens[token] = answer
    if len(tokens) > TOKENS_MAX:
        for oldest in tuple(islice(tokens, TOKENS_FORGOTTEN)):
            del tokens[oldest]


def is_token(token: str) -> bool:
    """Whether a request may be known by this: it is kept where no quota counts it."""
    return 0 < len(token) <= TOKEN_CHARS_MAX and token.isascii()


def _forget_strangers(spaces: Spaces) -> None:
    """Make room for one more principal; where no secrets are asked, one can be any number."""
    strangers = [each for each in spaces.answered if each not in spaces.usage]
    for oldest in strangers[: max(0, len(strangers) + 1 - STRANGERS_MAX)]:
        del spaces.answered[oldest]


RECORD_BYTES = 64  # what a record counts for beside its content: even empty ones end
CHANGE_BYTES = 128  # what a revision and each of its changes do: so much memory they take


def weigh_records(records: Packed) -> int:
    """Return what records count for together."""
    return RECORD_BYTES * count(records) + len(records.contents)


def weigh(key: str, value: bytes) -> int:
    """Return what a key counts for in its space with its value."""
    return weigh_key(key) + len(value)


def weigh_keys(keys: Sequence[str]) -> int:
    """Return what keys count for together by themselves."""
    return weigh_key("".join(keys))


def weigh_revision(revision: Revision) -> int:
    """Return what a revision counts for in the history."""
    number = 1 + len(revision.changes) + len(revision.keys)
    stored = weigh_keys(revision.keys) + sum(map(len, revision.values))
    changed = weigh_changes(revision.changes) if revision.changes else 0
    return CHANGE_BYTES * number + changed + stored


def weigh_changes(changes: Sequence[Change]) -> int:
    """Return what changes count for together."""
    return sum(weigh(change.key, change.value) for change in changes)


def weigh_key(key: str) -> int:
    """Return what a key counts for in its space by itself: its bytes."""
    return len(key) if key.isascii() else len(key.encode())
