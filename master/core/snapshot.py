"""Snapshots: the durable part of the state as bytes, and its digest.

The version of what masters write to their log, and which of their events are not of the first.

An event or a field of one that comes after a release is of the next version: raise `VERSION` and
say in `SINCE` which version such an event needs. It is written only when all masters know it.
"""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import msgspec

from master.core.state import Soft, State
from master.core.validation import weigh_description
from rlog.core.digest import digest_of
from rlog.core.snapshot_keys import check_keys
from rlog.core.versions import VERSION_MAX, check_version

_decoder = msgspec.msgpack.Decoder(State)


def dump(state: State) -> bytes:
    """Return the durable part of the state, after its log's version.

    An older release reads it only if all fields that it lacks are empty (`snapshot_keys`).
    """
    return bytes((state.version,)) + msgspec.msgpack.encode(replace(state, soft=Soft()))


def load(content: bytes) -> State:
    """Return the state that `dump` wrote.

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
    """Count anew what is a sum over tasks: an older snapshot has no such counts."""
    for framework in state.frameworks.values():
        framework.live = framework.description_bytes = 0
    for task in state.tasks.values():
        framework = state.frameworks[task.framework_id]
        framework.live += not task.is_ended
        framework.description_bytes += weigh_description(task.description)


def digest(state: State) -> str:
    """Return a name that two states share if and only if their durable parts are equal."""
    return digest_of(replace(state, soft=Soft()))


VERSION = 1
SINCE: dict[type, Callable[[Any], int]] = {}
