"""Compute a digest of any state machine's state, to compare replicas."""

import hashlib
from typing import Any

import msgspec

_encoder = msgspec.msgpack.Encoder(order="deterministic")


def digest_of(state: Any) -> str:
    """Return a SHA-256 digest that is the same for equal states.

    Dictionary order is ignored, because it differs between a replayed and a loaded state.
    """
    plain = msgspec.to_builtins(state, str_keys=True, builtin_types=(bytes,))
    return hashlib.sha256(_encoder.encode(plain)).hexdigest()
