"""The on-disk format of the log store's LMDB rows. Each row has its own CRC-32."""

import struct
import zlib
from collections.abc import Iterable
from dataclasses import dataclass

from protocol.errors import DamagedLog
from protocol.support.records import record
from rlog.messages import Entry
from rlog.raft.membership import names_of

INDEX = struct.Struct(">Q")  # Big-endian, because LMDB sorts keys as bytes.
_ENTRY = struct.Struct("<QI")  # Term and checksum, followed by the command.
# Term, commit index, base index and base term, followed by the vote.
_POSITION = struct.Struct("<QQQQ")
_CHUNK = struct.Struct(">QI")  # Snapshot index and chunk number.
# Index, term, configuration index, size and checksum of the content.
_HEADER = struct.Struct("<QQQQI")
_MEMBER_STATE = struct.Struct("<QQ")  # Recovery term and index, followed by the cluster id.
_WRITTEN = struct.Struct("<Q")
_CRC = struct.Struct("<I")
CHUNK_BYTES = 256 << 10
# A `MemberState.recovery_index`, used with term 0, that starts a recovery without a target. The
# first leader to make contact sets the target.
RECOVERY_PENDING = 1
SCHEMA = "5"
SCHEMA_UNSEALED = "1"  # This schema has no checksums on the identity and the initial voters.
SCHEMAS_OLDER = (
    SCHEMA_UNSEALED,
    "2",
    "3",
    "4",
)  # These schemas are readable, and are upgraded when the store is opened for writing.


@dataclass(frozen=True, slots=True)
class Identity:
    """The schema of a store, and the member and cluster that own it."""

    schema: str
    name: str
    cluster: str

    @property
    def is_older(self) -> bool:
        """Whether the schema is an earlier one that this version can upgrade."""
        return self.schema.removeprefix("schema ") in SCHEMAS_OLDER

    @property
    def is_unsealed(self) -> bool:
        """Whether the rows of the identity and the initial voters lack checksums."""
        return self.schema == f"schema {SCHEMA_UNSEALED}"


@record
class Position:
    """Raft's hard state, and the base: the last entry that compaction removed."""

    term: int = 0
    vote: str = ""
    committed: int = 0
    base_index: int = 0
    base_term: int = 0


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The header of a snapshot: its log position, configuration, size and checksum."""

    index: int = 0
    term: int = 0
    configuration_index: int = 0
    voters: tuple[str, ...] = ()
    size: int = 0
    crc: int = 0
    learners: tuple[str, ...] = ()
    cluster_id: str = ""


@dataclass(frozen=True, slots=True)
class MemberState:
    """The cluster id and recovery state of a member, stored in the `member_state` row.

    A member that lost its disk does not count towards a quorum until it has seen the leader of
    `recovery_term` commit the entry `recovery_index`. An index of 0 means that the member is not
    recovering.
    """

    cluster_id: str = ""
    recovery_term: int = 0
    recovery_index: int = 0


def pack_entry(entry: Entry) -> tuple[bytes, bytes]:
    """Return the key and row of an entry. The checksum also covers the index."""
    crc = _entry_crc(entry.index, entry.term, entry.command)
    return INDEX.pack(entry.index), _ENTRY.pack(entry.term, crc) + entry.command


def unpack_entry(index: int, row: bytes | None) -> Entry:
    """Decode an entry row. Raises: DamagedLog."""
    if row is None:
        raise DamagedLog(f"entry {index} is missing")
    if len(row) < _ENTRY.size:
        raise DamagedLog(f"entry {index} is truncated")
    term, crc = _ENTRY.unpack_from(row)
    command = row[_ENTRY.size :]
    if _entry_crc(index, term, command) != crc:
        raise DamagedLog(f"entry {index} fails its checksum")
    return Entry(index, term, command)


def _entry_crc(index: int, term: int, command: bytes) -> int:
    return zlib.crc32(command, zlib.crc32(struct.pack("<QQ", index, term)))


def pack_position(position: Position) -> bytes:
    """Encode the `position` row."""
    numbers = (position.term, position.committed, position.base_index, position.base_term)
    return _seal(_POSITION.pack(*numbers) + position.vote.encode())


def unpack_position(row: bytes) -> Position:
    """Decode the `position` row. Raises: DamagedLog."""
    content = _unseal(row, "term and vote")
    term, committed, base_index, base_term = _POSITION.unpack_from(content)
    return Position(term, content[_POSITION.size :].decode(), committed, base_index, base_term)


def pack_written(transaction: int) -> bytes:
    """Encode the `written` row, which holds the id of the latest transaction."""
    return _seal(_WRITTEN.pack(transaction))


def unpack_written(row: bytes) -> int:
    """Decode the `written` row. Raises: DamagedLog."""
    number: int = _WRITTEN.unpack(_unseal(row, "the id of the last transaction"))[0]
    return number


def pack_words(words: Iterable[str]) -> bytes:
    """Encode a list of strings that contain no newline."""
    return _seal("\n".join(words).encode())


def unpack_words(row: bytes, label: str) -> tuple[str, ...]:
    """Decode a list of strings. Raises: DamagedLog, which names the row as `label`."""
    return tuple(_unseal(row, label).decode().split("\n"))


def pack_snapshot(snapshot: Snapshot) -> bytes:
    """Encode the `snapshot` row, which selects the current snapshot."""
    numbers = (snapshot.index, snapshot.term, snapshot.configuration_index, snapshot.size)
    lists = (",".join(snapshot.voters), ",".join(snapshot.learners), snapshot.cluster_id)
    return _seal(_HEADER.pack(*numbers, snapshot.crc) + ";".join(lists).encode())


def unpack_snapshot(row: bytes) -> Snapshot:
    """Decode the `snapshot` row. Raises: DamagedLog."""
    content = _unseal(row, "the snapshot's header")
    index, term, configuration_index, size, crc = _HEADER.unpack_from(content)
    # Rows of older schemas end after the voters.
    voters, _, rest = content[_HEADER.size :].decode().partition(";")
    learners, _, cluster_id = rest.partition(";")
    names = names_of(voters)
    return Snapshot(
        index, term, configuration_index, names, size, crc, names_of(learners), cluster_id
    )


def pack_member_state(member_state: MemberState) -> bytes:
    """Encode the `member_state` row."""
    numbers = (member_state.recovery_term, member_state.recovery_index)
    return _seal(_MEMBER_STATE.pack(*numbers) + member_state.cluster_id.encode())


def unpack_member_state(row: bytes) -> MemberState:
    """Decode the `member_state` row. Raises: DamagedLog."""
    content = _unseal(row, "the member state")
    term, until = _MEMBER_STATE.unpack_from(content)
    return MemberState(content[_MEMBER_STATE.size :].decode(), term, until)


def pack_checksums(index: int, checksums: tuple[int, ...]) -> bytes:
    """Encode the `checksums` row, with one CRC per chunk of the snapshot at `index`."""
    return _seal(INDEX.pack(index) + struct.pack(f"<{len(checksums)}I", *checksums))


def unpack_checksums(row: bytes, snapshot: Snapshot) -> tuple[int, ...]:
    """Decode the `checksums` row. Raises: DamagedLog."""
    content = _unseal(row, "the snapshot's checksums")
    count = -(-snapshot.size // CHUNK_BYTES)
    if len(content) != INDEX.size + 4 * count or INDEX.unpack_from(content)[0] != snapshot.index:
        raise DamagedLog(f"the checksums are not those of the snapshot of entry {snapshot.index}")
    return struct.unpack_from(f"<{count}I", content, INDEX.size)


def chunk_key(index: int, number: int) -> bytes:
    """Return the key of a chunk of the snapshot at `index`."""
    return _CHUNK.pack(index, number)


def index_of_chunk(key: bytes) -> int:
    """Return the index of the snapshot to which a chunk key belongs."""
    return int(_CHUNK.unpack(key)[0])


def is_chunk_of(key: bytes, snapshot: Snapshot) -> bool:
    """Whether a chunk key belongs to this snapshot."""
    index, number = _CHUNK.unpack(key)
    return bool(index == snapshot.index and number * CHUNK_BYTES < snapshot.size)


def check_content(snapshot: Snapshot, content: bytes) -> bool:
    """Whether the content has the size and checksum in the snapshot's header."""
    return len(content) == snapshot.size and zlib.crc32(content) == snapshot.crc


def _seal(content: bytes) -> bytes:
    return _CRC.pack(zlib.crc32(content)) + content


def _unseal(row: bytes, label: str) -> bytes:
    content = row[_CRC.size :]
    if len(row) < _CRC.size or _CRC.pack(zlib.crc32(content)) != row[: _CRC.size]:
        raise DamagedLog(f"{label} fails its checksum")
    return content
