"""Entries of the log as bytes; one that only stores values is known by its layout.

The general codec takes several times as long for the same bytes.
"""

import struct

from master.codec import decode_batch, encode_batch
from master.core.events import Batch
from rlog.kv.messages import KeysStored
from rlog.server.kv_fast_codec import pack_stored, unpack_stored

_EMPTY = encode_batch(Batch(0, (KeysStored(),)))[:-32]
_ROOT, _EVENT = (
    _EMPTY[8:16],
    _EMPTY[24:],
)  # say that a batch follows, and that one `KeysStored` does
_HEAD = struct.Struct(f"<2I 8s q {len(_EVENT)}s")  # segments - 1, words of the first; the stamp


def encode_entry(batch: Batch) -> bytes:
    """Return a batch as the codec does. Raises: ValueError."""
    stored = b""
    if len(batch.events) == 1 and isinstance(event := batch.events[0], KeysStored):
        stored = pack_stored(event)
    if not stored:
        return encode_batch(batch)
    words = (_HEAD.size - 8 + len(stored)) >> 3
    return _HEAD.pack(0, words, _ROOT, batch.stamp_ns, _EVENT) + stored


def decode_entry(content: bytes) -> Batch:
    """Return the batch that `content` holds, whoever encoded it. Raises: Malformed."""
    if content.startswith(_EVENT, 24) and (stored := unpack_stored(content, _HEAD.size)):
        others, words, root, stamp_ns, _ = _HEAD.unpack_from(content)
        if others == 0 and 8 + 8 * words == len(content) and root == _ROOT:
            return Batch(stamp_ns, (KeysStored(*stored),))
    return decode_batch(content)
