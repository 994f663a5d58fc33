"""Snapshot encoding and state digests."""

from dataclasses import replace

import msgspec

from master.core.log_versions import SINCE, VERSION
from master.core.state import LeaderState, State
from protocol.model.description_size import estimate_description_bytes
from rlog.core.digest import digest_of
from rlog.core.snapshot_keys import check_keys
from rlog.core.versions import VERSION_MAX, check_version

__all__ = ["SINCE", "VERSION", "digest", "dump", "load"]

_decoder = msgspec.msgpack.Decoder(State)


def dump(state: State) -> bytes:
    """Encode the durable state, prefixed with one byte that holds the log version.

    An older release can read it only if every field that it lacks is empty (see `snapshot_keys`).
    """
    return bytes((state.version,)) + msgspec.msgpack.encode(replace(state, soft=LeaderState()))


def load(content: bytes) -> State:
    """Decode a snapshot that `dump` wrote.

    Raises: NewerLog for a newer version or an unknown key; ValueError if it is not a snapshot.
    """
    if not 0 < int.from_bytes(content[:1]) <= VERSION_MAX:
        raise ValueError(f"invalid version byte: {content[:1].hex() or 'missing'}")
    check_version(content[0], VERSION, "a snapshot")
    body = memoryview(content)[1:]
    check_keys(body, State)
    state = _decoder.decode(body)
    _count_tasks(state)
    return state


def _count_tasks(state: State) -> None:
    """Recompute the per-framework task totals, which older snapshots lack."""
    for framework in state.frameworks.values():
        framework.live = framework.description_bytes = 0
    for task in state.tasks.values():
        framework = state.frameworks[task.framework_id]
        framework.live += not task.is_ended
        framework.description_bytes += estimate_description_bytes(task.description)


def digest(state: State) -> str:
    """Return a digest that two states share if and only if their durable parts are equal."""
    return digest_of(replace(state, soft=LeaderState()))
