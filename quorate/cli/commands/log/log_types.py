"""Detect whether a log belongs to the masters or to a standalone log server."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, fields
from typing import Any, TypeAlias

from master.core import invariants
from master.core.snapshot import digest
from master.core.state import State
from master.state_machine import MasterStateMachine
from rlog.kv import invariants as space_invariants
from rlog.standalone.core import state as standalone
from rlog.standalone.state_machine import StandaloneStateMachine
from rlog.storage.readonly import ReadOnlyLog

AnyState: TypeAlias = State | standalone.State


@dataclass(frozen=True, slots=True)
class LogType:
    """The operations needed to replay and verify one type of log."""

    machine: Any  # The log's state machine; see `rlog.core.state_machine`.
    check: Callable[[Any], None]  # Asserts the invariants of a state.
    digest: Callable[[Any], str]
    durable: Sequence[str]  # The state fields that snapshots store.


def _durable(kind: type) -> Sequence[str]:
    return [each.name for each in fields(kind) if each.name != "soft"]


MASTERS = LogType(
    MasterStateMachine(),
    invariants.check,
    digest,
    _durable(State),
)
STANDALONE = LogType(
    StandaloneStateMachine(),
    lambda state: space_invariants.check(state.spaces),
    standalone.digest,
    _durable(standalone.State),
)


def log_type_of_archive(archive: ReadOnlyLog) -> LogType:
    """Return the type of the log in a directory. An empty log counts as the masters'.

    Raises: CorruptLog.
    """
    summary = archive.summary
    if summary.snapshot.index:
        return log_type_of_contents(archive.snapshot_chunks())
    return log_type_of_contents(entry.payload for entry in archive.payloads(summary.last))


def log_type_of_contents(contents: Iterable[bytes]) -> LogType:
    """Detect the log's type from its first snapshot chunk or payload."""
    first = next(iter(contents), b"")
    return STANDALONE if standalone.is_ours(first) else MASTERS
