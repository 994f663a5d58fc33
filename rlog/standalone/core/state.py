"""The state of a standalone log: its spaces and the leader's timers."""

from dataclasses import dataclass, field, replace
from enum import IntEnum

import msgspec

from rlog.core.digest import digest_of
from rlog.core.snapshot_keys import check_keys
from rlog.core.timers import Timers
from rlog.core.versions import FIRST, VERSION_MAX, check_version
from rlog.kv.records import Spaces
from rlog.standalone.core import versions

MARK = b"\xa7"  # Starts every payload and snapshot, which distinguishes them from a master's.


class TimerKind(IntEnum):
    """The kinds of timer."""

    LEASE_ENDS = 1


@dataclass(slots=True)
class Soft:
    """Leader-local state, which is never logged and is dropped with the leadership."""

    alarms: Timers[TimerKind] = field(default_factory=Timers)


@dataclass(slots=True)
class State:
    """Every field except `soft` is derived from the log."""

    now_ns: int = 0  # The wall time of the latest events, set by the loop.
    version: int = FIRST  # The highest version among the log's entries.
    origin: str = ""
    log_id: str = ""  # The log's id since its last restore or recovery. Empty: same as `origin`.
    term: int = 0
    leader: str = ""
    spaces: Spaces = field(default_factory=Spaces)
    soft: Soft = field(default_factory=Soft)


_decoder = msgspec.msgpack.Decoder(State)


def is_ours(content: bytes) -> bool:
    """Return whether a payload or snapshot belongs to a standalone log."""
    return content.startswith(MARK)


def dump(state: State) -> bytes:
    """Encode the durable part of the state, prefixed with the marker and the log's version.

    An older release can read it only if every field that the release lacks is empty (see
    `snapshot_keys`).
    """
    return MARK + bytes((state.version,)) + msgspec.msgpack.encode(replace(state, soft=Soft()))


def load(content: bytes) -> State:
    """Return the state that `dump` wrote.

    Raises: NewerLog for a newer version or an unknown key; ValueError if it is not a snapshot.
    """
    if not is_ours(content) or not 0 < int.from_bytes(content[1:2]) <= VERSION_MAX:
        raise ValueError(f"it begins with {content[:2].hex() or 'nothing'}")
    check_version(content[1], versions.VERSION, "a snapshot")
    body = memoryview(content)[len(MARK) + 1 :]
    check_keys(body, State)
    return _decoder.decode(body)


def digest(state: State) -> str:
    """Return a digest of the durable part of the state."""
    return digest_of(replace(state, soft=Soft()))
