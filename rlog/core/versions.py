"""Log format versions, and the check that all members support an entry before it is written.

A state machine's version is the newest one that its program reads and writes. An entry's version is
the lowest one that can read all its events, and a log's version is the highest among its entries.
Payloads of version 1 carry no version marker.
"""

from collections.abc import Callable, Iterable, Mapping
from typing import Any, NamedTuple, TypeAlias

from protocol.errors import NewerLog

FIRST, VERSION_MAX = 1, 127  # One byte; higher values are reserved for other markers.
MARK = b"\xa8"  # Starts a payload of a later version. No version 1 payload starts with it.

# The version that an event needs, if above 1.
Since: TypeAlias = Mapping[type, Callable[[Any], int]]


class OldestMember(NamedTuple):
    """The member that supports the lowest version, which is 0 if it has not connected yet."""

    name: str
    version: int


def no_other_members() -> OldestMember:
    """Return the value for a log without other members."""
    return OldestMember("", VERSION_MAX)


def needed_by(events: Iterable[object], since: Since) -> int:
    """Return the lowest version that can read all of these events."""
    if not since:
        return FIRST
    return max((since[type(e)](e) for e in events if type(e) in since), default=FIRST)


def mark(content: bytes, version: int) -> bytes:
    """Prefix a payload with its version marker, unless the version is 1."""
    return content if version == FIRST else MARK + bytes((version,)) + content


def unmark(payload: bytes, known: int) -> bytes:
    """Strip a payload's version marker. Raises: NewerLog if its version is above `known`."""
    if not payload.startswith(MARK):
        return payload
    check_version(payload[1], known, "an entry")
    return payload[2:]


def check_version(version: int, known: int, subject: str) -> None:
    """Raise NewerLog if `version` is newer than this program supports."""
    if version > known:
        raise NewerLog(
            f"{subject} of the log has version {version}, but this program supports versions up to "
            f"{known}; run the newer release that wrote the log"
        )


def validate_upgrade(needed: int, of_log: int, slowest: OldestMember) -> str:
    """Return why an entry of version `needed` cannot be written yet, or "" if it can.

    A version that the log already contains is allowed: members either support it or have stopped.
    """
    if needed <= max(of_log, slowest.version):
        return ""
    if slowest.version == 0:
        return (
            f"this needs log version {needed}, and {slowest.name} has not connected since "
            f"this leader started; start or remove {slowest.name}"
        )
    return (
        f"this needs log version {needed}, but {slowest.name} supports versions up to "
        f"{slowest.version}; upgrade {slowest.name} first"
    )
