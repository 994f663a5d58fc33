"""What members say all the time as bytes, laid out by hand: one entry, and its acknowledgement.

The general codec takes several times as long for the same bytes. Whatever is laid out otherwise
goes to it.
"""

import struct

from rlog.codec import decode_raft_message, encode_raft_message
from rlog.messages import Appended, AppendEntries, Entry, RaftMessage

_SIZE = struct.Struct("<II")  # segments - 1, words of the first
_ACKNOWLEDGED = struct.Struct("<2Q 2I 4Q")  # the patience stands in the word of the flags
_ACKNOWLEDGED_HEAD = encode_raft_message(Appended())[: -_ACKNOWLEDGED.size]  # says what follows
_ACKNOWLEDGED_BYTES = len(_ACKNOWLEDGED_HEAD) + _ACKNOWLEDGED.size
_IS_MATCH = 1

# Numbers, pointers to the entries and to the cluster's id, how many entries; index, term, command.
_ENTRY = struct.Struct("<7Q 2Q Q 2Q Q")
_ENTRY_HEAD = encode_raft_message(AppendEntries())[_SIZE.size : -9 * 8]  # says what follows
_COMMAND = _SIZE.size + len(_ENTRY_HEAD) + _ENTRY.size  # from here on
_ENTRIES, _ONE = 1 << 2 | 1 | (3 << 3 | 7) << 32, 1 << 2 | 2 << 32 | 1 << 48  # three words each
# A pointer says how many words after it something begins (the command: none), then how many bytes.
_BYTES, _LENGTH, _BETWEEN = 1 | 2 << 32, 35, 4
_PADDING = tuple(bytes(-size % 8) for size in range(8))


def encode_message(message: RaftMessage) -> bytes:
    """Return a message as the codec does."""
    if isinstance(message, AppendEntries) and len(message.entries) == 1:
        return _encode_entry(message, message.entries[0])
    if not isinstance(message, Appended):
        return encode_raft_message(message)
    return _ACKNOWLEDGED_HEAD + _ACKNOWLEDGED.pack(
        message.term,
        message.sequence,
        _IS_MATCH if message.is_match else 0,
        message.patience_ms,
        message.match,
        message.hint,
        message.previous_index,
        message.until,
    )


def decode_message(content: bytes) -> RaftMessage:
    """Return the message that `content` holds, whoever encoded it. Raises: Malformed."""
    if content.startswith(_ENTRY_HEAD, _SIZE.size) and len(content) > _COMMAND:
        return _decode_entry(content) or decode_raft_message(content)
    if len(content) != _ACKNOWLEDGED_BYTES or not content.startswith(_ACKNOWLEDGED_HEAD):
        return decode_raft_message(content)
    numbers = _ACKNOWLEDGED.unpack_from(content, len(_ACKNOWLEDGED_HEAD))
    term, sequence, flags, patience_ms, match, hint, previous, until = numbers
    is_match = bool(flags & _IS_MATCH)
    return Appended(term, sequence, is_match, match, hint, previous, until, patience_ms)


def _encode_entry(message: AppendEntries, entry: Entry) -> bytes:
    command, cluster_id = entry.command, message.cluster_id.encode()
    if not command or not cluster_id:
        return encode_raft_message(message)
    size, id_size = len(command), len(cluster_id) + 1  # texts end with a zero
    words, id_words = size + 7 >> 3, id_size + 7 >> 3
    numbers = _ENTRY.pack(
        message.term,
        message.sequence,
        message.committed,
        message.previous_index,
        message.previous_term,
        message.last,
        message.held,
        _ENTRIES,
        (_BETWEEN + words << 2) + _BYTES | id_size << _LENGTH,
        _ONE,
        entry.index,
        entry.term,
        _BYTES | size << _LENGTH,
    )
    head = _SIZE.pack(0, (_COMMAND - _SIZE.size >> 3) + words + id_words)
    padding, id_padding = _PADDING[size & 7], _PADDING[id_size & 7]
    return b"".join((head, _ENTRY_HEAD, numbers, command, padding, cluster_id, b"\0", id_padding))


def _decode_entry(content: bytes) -> AppendEntries | None:
    """Return the message if it is laid out as above."""
    numbers = _ENTRY.unpack_from(content, _COMMAND - _ENTRY.size)
    term, sequence, committed, previous, previous_term, last, held = numbers[:7]
    entries_at, id_at, count, index, entry_term, command_at = numbers[7:]
    size, id_size = command_at >> _LENGTH, id_at >> _LENGTH
    words = size + 7 >> 3
    id_begins = _COMMAND + 8 * words
    id_ends = id_begins + id_size - 1
    is_ours = (
        (entries_at, count, command_at) == (_ENTRIES, _ONE, _BYTES | size << _LENGTH)
        and id_at == (_BETWEEN + words << 2) + _BYTES | id_size << _LENGTH
        and _SIZE.unpack_from(content) == (0, len(content) - _SIZE.size >> 3)
        and id_ends + 8 & ~7 == len(content)
        and size > 0 < id_size
        and content[id_ends] == 0
    )
    if not is_ours or not content[id_begins:id_ends].isascii():
        return None
    entries = (Entry(index, entry_term, content[_COMMAND : _COMMAND + size]),)
    cluster_id = content[id_begins:id_ends].decode()
    return AppendEntries(
        term, sequence, committed, previous, previous_term, entries, last, cluster_id, held
    )
