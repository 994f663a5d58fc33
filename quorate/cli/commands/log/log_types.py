"""What lies in a log: the masters' cluster, or what a log by itself keeps."""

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
from rlog.storage.readonly import Archive

AnyState: TypeAlias = State | lone.State


@dataclass(frozen=True, slots=True)
class Kind:
    """How a log of one kind is folded and proven."""

    machine: Any  # its `rlog.core.state_machine.Machine`
    check: Callable[[Any], None]  # asserts everything that must hold of a state
    digest: Callable[[Any], str]
    durable: Sequence[str]  # the fields of a state that snapshots hold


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


def kind_of_archive(archive: Archive) -> Kind:
    """Return the kind of a log in a directory; an empty one is as good as the masters'.

    Raises: CorruptLog.
    """
    outline = archive.outline
    if outline.snapshot.index:
        return kind_of_contents(archive.snapshot_chunks())
    return kind_of_contents(entry.payload for entry in archive.payloads(outline.last))


def kind_of_contents(contents: Iterable[bytes]) -> Kind:
    """Return the kind by the first snapshot's chunk or payload that there is."""
    first = next(iter(contents), b"")
    return LONE if lone.is_ours(first) else MASTERS
