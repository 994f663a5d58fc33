"""Detect whether a log belongs to the masters or to a standalone log server."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, fields
from typing import Any, TypeAlias

from master.core import invariants
from master.core.snapshot import digest
from master.core.state import State
from master.state_machine import Registrar
from rlog.kv import invariants as space_invariants
from rlog.standalone.core import state as lone
from rlog.standalone.state_machine import LoneRegistrar
from rlog.storage.readonly import ReadOnlyLog

AnyState: TypeAlias = State | lone.State


@dataclass(frozen=True, slots=True)
class Kind:
    """The operations needed to replay and verify one type of log."""

    machine: Any  # The log's state machine; see `rlog.core.state_machine`.
    check: Callable[[Any], None]  # Asserts the invariants of a state.
    digest: Callable[[Any], str]
    durable: Sequence[str]  # The state fields that snapshots store.


def _durable(kind: type) -> Sequence[str]:
    return [each.name for each in fields(kind) if each.name != "soft"]


MASTERS = Kind(
    Registrar(),
    invariants.check,
    digest,
    _durable(State),
)
LONE = Kind(
    LoneRegistrar(),
    lambda state: space_invariants.check(state.spaces),
    lone.digest,
    _durable(lone.State),
)


def kind_of_archive(archive: ReadOnlyLog) -> Kind:
    """Return the type of the log in a directory. An empty log counts as the masters'.

    Raises: CorruptLog.
    """
    outline = archive.summary
    if outline.snapshot.index:
        return kind_of_contents(archive.snapshot_chunks())
    return kind_of_contents(entry.payload for entry in archive.payloads(outline.last))


def kind_of_contents(contents: Iterable[bytes]) -> Kind:
    """Detect the log's type from its first snapshot chunk or payload."""
    first = next(iter(contents), b"")
    return LONE if lone.is_ours(first) else MASTERS
