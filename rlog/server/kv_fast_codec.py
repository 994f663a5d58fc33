"""What is stored together as bytes: most of what spaces are asked, and always laid out alike.

The general codec takes several times as long for the same bytes, most of all in a process that has
just been woken. It has whatever is laid out otherwise.
"""

import struct
from functools import lru_cache

from rlog.kv.codec import (
    decode_space_answer,
    decode_space_request,
    encode_space_answer,
    encode_space_request,
)
from rlog.kv.messages import KeysStored, Packed, SpaceAnswer, SpaceRequest, Store, Transacted

LAYOUTS_MAX = 1024  # remembered: keys and values of one caller have few sizes

_STORE = encode_space_request(Store())[8:-40]  # says that a `Store` follows
_HEAD = struct.Struct(f"<2I {len(_STORE)}s Q")  # segments - 1, words of the first; its call
_FIELDS = struct.Struct("<4Q")  # pointers to space, token, keys and values
_VALUES = struct.Struct("<2Q")  # pointers to contents and sizes
_TRANSACTED = encode_space_answer(Transacted())[:-16]
_ANSWER = struct.Struct(f"<{len(_TRANSACTED)}s 2Q")

# A pointer says from the third bit on how many words lie between, and one to bytes how many it is
# to. A text ends with a zero, which counts.
_TO_BYTES, _TO_VALUES = 1 | 2 << 32, 2 << 48
_SIZE = 35


def encode_request(request: SpaceRequest) -> bytes:
    """Return a request as the codec does. Raises: ValueError."""
    stored = pack_stored(request) if isinstance(request, Store) else b""
    if not stored:
        return encode_space_request(request)
    return _HEAD.pack(0, (_HEAD.size - 8 + len(stored)) >> 3, _STORE, request.call) + stored


def decode_request(content: bytes) -> SpaceRequest:
    """Return the request that `content` holds, whoever encoded it. Raises: Malformed."""
    if content.startswith(_STORE, 8) and (stored := unpack_stored(content, _HEAD.size)):
        others, words, _, call = _HEAD.unpack_from(content)
        if others == 0 and 8 + 8 * words == len(content):
            return Store(call, *stored)
    return decode_space_request(content)


def encode_answer(answer: SpaceAnswer) -> bytes:
    """Return an answer as the codec does. Raises: ValueError."""
    if isinstance(answer, Transacted):
        return _ANSWER.pack(_TRANSACTED, answer.call, answer.revision)
    return encode_space_answer(answer)


def decode_answer(content: bytes) -> SpaceAnswer:
    """Return the answer that `content` holds, whoever encoded it. Raises: Malformed."""
    if len(content) == _ANSWER.size and content.startswith(_TRANSACTED):
        _, call, revision = _ANSWER.unpack(content)
        return Transacted(call, revision)
    return decode_space_answer(content)


def pack_stored(stored: Store | KeysStored) -> bytes:
    """Return how a message ends that ends with this; empty when that is for the codec to say."""
    space, token, keys = stored.space.encode(), stored.token.encode(), stored.keys.encode()
    contents, sizes = stored.values.contents, stored.values.sizes
    if not (space and token and keys and contents and sizes):  # what is empty has no place
        return b""
    lengths = len(space) + 1, len(token) + 1, len(keys) + 1, len(contents), len(sizes)
    layout, fields, values = _lay_out(*lengths)
    return layout.pack(fields, space, token, keys, values, contents, sizes)


def unpack_stored(content: bytes, start: int) -> tuple[str, str, str, Packed] | None:
    """Return what `pack_stored` has laid out; None: others did, in some other way."""
    try:
        to_space, to_token, to_keys, to_values = _FIELDS.unpack_from(content, start)
        values_at = start + _FIELDS.size + 8 * ((to_values & _TO_VALUES - 1) >> 2)
        to_contents, to_sizes = _VALUES.unpack_from(content, values_at)
        lengths = to_space >> _SIZE, to_token >> _SIZE, to_keys >> _SIZE
        layout, *known = _lay_out(*lengths, to_contents >> _SIZE, to_sizes >> _SIZE)
        fields, space, token, keys, values, contents, sizes = layout.unpack_from(content, start)
        is_known = [fields, values] == known and start + layout.size == len(content)
        if is_known and space[-1:] == token[-1:] == keys[-1:] == b"\0":
            texts = space[:-1].decode(), token[:-1].decode(), keys[:-1].decode()
            return *texts, Packed(contents, sizes)
    except (struct.error, UnicodeDecodeError):
        pass
    return None


@lru_cache(maxsize=LAYOUTS_MAX)
def _lay_out(
    space: int, token: int, keys: int, contents: int, sizes: int
) -> tuple[struct.Struct, bytes, bytes]:
    """Return where texts and values of so many bytes are, and what points there."""
    of_space, of_token, of_keys = space + 7 >> 3, token + 7 >> 3, keys + 7 >> 3  # words
    fields = _FIELDS.pack(
        3 << 2 | _TO_BYTES | space << _SIZE,
        2 + of_space << 2 | _TO_BYTES | token << _SIZE,
        1 + of_space + of_token << 2 | _TO_BYTES | keys << _SIZE,
        of_space + of_token + of_keys << 2 | _TO_VALUES,
    )
    values = _VALUES.pack(
        1 << 2 | _TO_BYTES | contents << _SIZE,
        (contents + 7 >> 3) << 2 | _TO_BYTES | sizes << _SIZE,
    )
    lengths = (_FIELDS.size, space, token, keys, _VALUES.size, contents, sizes)
    parts = [f"{length}s {-length % 8}x" for length in lengths]
    return struct.Struct("<" + " ".join(parts)), fields, values
