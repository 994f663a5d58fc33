"""Encode and decode the two most frequent Raft messages with `struct` instead of pycapnp.

They are an `AppendEntries` with exactly one entry and its response, `Appended`. Every other
message, and any input with a different layout, goes to the generated codec in `rlog.codec`. Each
codec reads the other's output. The format is described at https://capnproto.org/encoding.html.

When either struct in rlog.capnp gains a field, update its layout here. The tests compare the bytes
of both codecs and check that no field is lost.

Measured gain: with the generated codec alone, a commit takes 13% more CPU time (95% confidence
interval: 11% to 16%) in the `log` benchmark with one 256-byte entry in flight. With 256 entries in
flight there is no measurable gain, because the leader batches them. The figure is the median ratio
of user plus system time of all processes per commit, over 314 pairs of runs of 0.15 to 0.3 s that
switched codecs in random order in a running three-member log on a busy two-core host.
"""

import struct

from rlog.codec import decode_raft_message, encode_raft_message
from rlog.messages import Appended, AppendEntries, Entry, RaftMessage

# Cap'n Proto aligns everything to 8-byte words, so `(size + 7) >> 3` converts bytes to words.
_HEADER = struct.Struct("<II")  # Segment count minus 1, and words in the first segment.
_PADDING = tuple(bytes(-size % 8) for size in range(8))

# A list pointer has its kind (1) in bits 0-1, the number of words between the pointer and the list
# in bits 2-31, the element type in bits 32-34 and the length from bit 35.
_OFFSET_SHIFT, _LENGTH_SHIFT = 2, 35
_BYTE_LIST = 1 | 2 << 32
_STRUCT_LIST = 1 | 7 << 32

# `Appended` has a fixed size. Its prefix is the header, the root pointer and the `RaftMessage`
# union. The fields are term, sequence, flags, patienceMs, match, hint, previousIndex and until.
_APPENDED = struct.Struct("<2Q 2I 4Q")
_APPENDED_PREFIX = encode_raft_message(Appended())[: -_APPENDED.size]
_APPENDED_BYTES = len(_APPENDED_PREFIX) + _APPENDED.size
_IS_MATCH = 1  # The bit of isMatch in the flags.

# `AppendEntries` with one entry consists of these parts, in order:
#   header
#   prefix      the root pointer and the `RaftMessage` union
#   7 words     term, sequence, committed, previousIndex, previousTerm, last, held
#   2 words     pointers to the entry list and to the cluster id
#   1 word      the entry list's tag
#   3 words     the entry's index, term and command pointer
#   command     padded to a whole word
#   cluster id  terminated by a zero byte and padded to a whole word
_APPEND = struct.Struct("<7Q 2Q Q 3Q")
_APPEND_PREFIX = encode_raft_message(AppendEntries())[_HEADER.size : -(7 + 2) * 8]
_COMMAND_START = _HEADER.size + len(_APPEND_PREFIX) + _APPEND.size
# The list starts after the cluster id's pointer. The length of a struct list counts words.
_ENTRIES_POINTER = _STRUCT_LIST | 1 << _OFFSET_SHIFT | 3 << _LENGTH_SHIFT
_ENTRIES_TAG = 1 << 2 | 2 << 32 | 1 << 48  # One element, with two data words and one pointer.
_LIST_WORDS = 4  # The tag and the entry lie between the cluster id's pointer and the command.


def encode_message(message: RaftMessage) -> bytes:
    """Encode a Raft message in the standard Cap'n Proto stream format."""
    if isinstance(message, AppendEntries) and len(message.entries) == 1:
        return _encode_append(message, message.entries[0])
    if not isinstance(message, Appended):
        return encode_raft_message(message)
    return _APPENDED_PREFIX + _APPENDED.pack(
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
    """Decode a Raft message from any Cap'n Proto encoder. Raises: Malformed."""
    if content.startswith(_APPEND_PREFIX, _HEADER.size) and len(content) > _COMMAND_START:
        return _decode_append(content) or decode_raft_message(content)
    if len(content) != _APPENDED_BYTES or not content.startswith(_APPENDED_PREFIX):
        return decode_raft_message(content)
    fields = _APPENDED.unpack_from(content, len(_APPENDED_PREFIX))
    term, sequence, flags, patience_ms, match, hint, previous, until = fields
    is_match = bool(flags & _IS_MATCH)
    return Appended(term, sequence, is_match, match, hint, previous, until, patience_ms)


def _encode_append(message: AppendEntries, entry: Entry) -> bytes:
    command, cluster_id = entry.command, message.cluster_id.encode()
    if not command or not cluster_id:  # An empty field has a null pointer, so the layout differs.
        return encode_raft_message(message)
    size, id_size = len(command), len(cluster_id) + 1  # A text's length includes its zero byte.
    words, id_words = (size + 7) >> 3, (id_size + 7) >> 3
    fields = _APPEND.pack(
        message.term,
        message.sequence,
        message.committed,
        message.previous_index,
        message.previous_term,
        message.last,
        message.held,
        _ENTRIES_POINTER,
        _BYTE_LIST | (_LIST_WORDS + words) << _OFFSET_SHIFT | id_size << _LENGTH_SHIFT,
        _ENTRIES_TAG,
        entry.index,
        entry.term,
        _BYTE_LIST | size << _LENGTH_SHIFT,
    )
    header = _HEADER.pack(0, ((_COMMAND_START - _HEADER.size) >> 3) + words + id_words)
    padding, id_padding = _PADDING[size & 7], _PADDING[id_size & 7]
    parts = (header, _APPEND_PREFIX, fields, command, padding, cluster_id, b"\0", id_padding)
    return b"".join(parts)


def _decode_append(content: bytes) -> AppendEntries | None:
    """Decode a message with the exact layout of `_encode_append`. Return None for any other."""
    fields = _APPEND.unpack_from(content, _COMMAND_START - _APPEND.size)
    term, sequence, committed, previous, previous_term, last, held = fields[:7]
    entries_pointer, id_pointer, tag, index, entry_term, command_pointer = fields[7:]
    size, id_size = command_pointer >> _LENGTH_SHIFT, id_pointer >> _LENGTH_SHIFT
    words = (size + 7) >> 3
    id_offset = _LIST_WORDS + words
    id_start = _COMMAND_START + 8 * words
    id_end = id_start + id_size - 1  # The position of the zero byte.
    has_layout = (
        entries_pointer == _ENTRIES_POINTER
        and tag == _ENTRIES_TAG
        and command_pointer == _BYTE_LIST | size << _LENGTH_SHIFT
        and id_pointer == _BYTE_LIST | id_offset << _OFFSET_SHIFT | id_size << _LENGTH_SHIFT
        and _HEADER.unpack_from(content) == (0, (len(content) - _HEADER.size) >> 3)
        and (id_end + 8) & ~7 == len(content)  # The zero byte is in the last word.
        and size > 0
        and id_size > 0
        and content[id_end] == 0
    )
    # The generated codec validates a cluster id that is not ASCII.
    if not has_layout or not content[id_start:id_end].isascii():
        return None
    entries = (Entry(index, entry_term, content[_COMMAND_START : _COMMAND_START + size]),)
    cluster_id = content[id_start:id_end].decode()
    return AppendEntries(
        term, sequence, committed, previous, previous_term, entries, last, cluster_id, held
    )
