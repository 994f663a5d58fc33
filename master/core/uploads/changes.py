"""Stores an upload chunk by chunk, within the limits of its role and of the cluster."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from master.core import events as of
from master.core.acl.audit import audit_events
from master.core.acl.requirements import Asking, authorize
from master.core.decision_builder import DecisionBuilder, Outcome
from master.core.settings import Settings
from master.core.state import State
from master.core.uploads.expiry import find_uses, schedule_sweep
from master.core.uploads.records import Content, entries_of
from master.core.validation import check_role
from protocol.messages.operator import UploadContent, UploadProgress
from protocol.model.bounds import SECOND_NS
from protocol.model.digests import KIND, parse_digest
from protocol.model.reasons import Reason
from protocol.model.stored_content import (
    ALTERNATIVES,
    CHUNK_BYTES,
    UPLOAD_BYTES_MAX,
    digest_of_content,
)
from protocol.support.decision import Refused

# A top-level role shares its limit with its sub-roles, which a team can create at will.
ROLE_BYTES_MAX = 64 << 20
CLUSTER_BYTES_MAX = 256 << 20  # Every master keeps all content in memory and in each snapshot.
CHARGE_BYTES_MIN = 16 << 10  # Smaller content counts as this much, which bounds the records.
# Unused content makes room for new content after this time. A command needs far less between its
# upload and the definition or task that uses it.
PROTECTED_NS = 600 * SECOND_NS


@dataclass(frozen=True, slots=True)
class StoreChunk:
    """An operator's request to store one chunk."""

    principal: str
    request: UploadContent


def decide_store(state: State, command: StoreChunk, now_ns: int, settings: Settings) -> Outcome:
    """Store the chunk if it continues the content, and reply with the bytes that are stored.

    Refuses: PERMISSION_DENIED, BAD_ROLE, BAD_CONTENT, TOO_MANY.
    """
    request = command.request
    role, digest, size_bytes = request.role, request.digest, request.size_bytes
    asking = Asking(state, command.principal, settings.file_principals)
    if refused := check_role(role) or authorize(asking, request) or _check_request(request):
        return refused
    builder = DecisionBuilder(now_ns, settings)
    known = state.uploads.get(role, {}).get(digest)
    if known is not None and known.is_complete:
        builder.events.append(of.ContentUsed(role, digest, known.is_in_use))
        return builder.decision(UploadProgress(request.call, known.size_bytes))
    chunks = known.chunks if known is not None and known.size_bytes == size_bytes else []
    stored_bytes = sum(map(len, chunks))
    if not chunks and (refused := _make_room(builder, state, request)):
        return refused
    if request.offset != stored_bytes or not request.data:
        return DecisionBuilder(now_ns, settings).decision(
            UploadProgress(request.call, stored_bytes)
        )
    stored_bytes += len(request.data)
    if stored_bytes == size_bytes:
        if digest_of_content(b"".join((*chunks, request.data))) != digest:
            if not chunks:
                return Refused(Reason.BAD_CONTENT, f"the content does not have the digest {digest}")
            # Another caller may have sent the wrong chunk, so this one starts again.
            builder.events.append(of.ContentRemoved(role, digest))
            return builder.decision(UploadProgress(request.call))
        text = f"uploaded {size_bytes} bytes as {digest}"
        record = of.AuditRecorded(command.principal, "run", role, text)
        builder.events.extend(audit_events(state, settings, record))
    builder.events.append(of.ContentStored(role, digest, size_bytes, request.offset, request.data))
    schedule_sweep(builder)
    return builder.decision(UploadProgress(request.call, stored_bytes))


def _check_request(request: UploadContent) -> Refused | None:
    try:
        if request.digest != f"{KIND}:{parse_digest(request.digest)}":
            return Refused(Reason.BAD_CONTENT, "a digest must be in lower case")
    except ValueError as error:
        return Refused(Reason.BAD_CONTENT, str(error))
    if request.size_bytes > UPLOAD_BYTES_MAX:
        text = f"an upload can have at most {UPLOAD_BYTES_MAX >> 20} MiB; {ALTERNATIVES}"
        return Refused(Reason.TOO_MANY, text)
    expected_bytes = min(CHUNK_BYTES, request.size_bytes - request.offset)
    if expected_bytes <= 0 or len(request.data) not in (0, expected_bytes):
        text = f"content must not be empty, and each chunk but the last needs {CHUNK_BYTES} bytes"
        return Refused(Reason.BAD_CONTENT, text)
    return None


def _make_room(builder: DecisionBuilder, state: State, request: UploadContent) -> Refused | None:
    """Remove unused content, least recently used first, until the whole upload fits."""
    top = request.role.partition("/")[0]
    charges = {
        (role, digest): max(content.size_bytes, CHARGE_BYTES_MIN)
        for role, digest, content in entries_of(state.uploads)
        if (role, digest) != (request.role, request.digest)
    }
    for subject, owner, bytes_max in (
        (f"role {top} and its sub-roles", top, ROLE_BYTES_MAX),
        ("the cluster", "", CLUSTER_BYTES_MAX),
    ):
        keys = [key for key in charges if owner in ("", key[0].partition("/")[0])]
        excess_bytes = max(request.size_bytes, CHARGE_BYTES_MIN) - bytes_max
        excess_bytes += sum(charges[key] for key in keys)
        for key in _find_removable(state, keys, builder.now_ns) if excess_bytes > 0 else ():
            if excess_bytes > 0:
                excess_bytes -= charges.pop(key)
                builder.events.append(of.ContentRemoved(*key))
        if excess_bytes > 0:
            text = (
                f"the limit for the uploads of {subject} is {bytes_max >> 20} MiB, and the stored "
                f"ones are in use or were in the last {PROTECTED_NS // SECOND_NS // 60} minutes; "
                f"remove workloads with files, or {ALTERNATIVES}"
            )
            return Refused(Reason.TOO_MANY, text)
    return None


def _find_removable(
    state: State, keys: list[tuple[str, str]], now_ns: int
) -> list[tuple[str, str]]:
    is_used, found = find_uses(state), []
    for role, digest in keys:
        content = state.uploads[role][digest]
        is_old = not content.is_in_use and now_ns - content.used_ns >= PROTECTED_NS
        if is_old and not (content.is_complete and is_used(role, digest)):
            found.append((content.used_ns, role, digest))
    return [(role, digest) for _, role, digest in sorted(found)]


def apply_stored(state: State, event: of.ContentStored) -> None:
    by_digest = state.uploads.setdefault(event.role, {})
    if not event.offset:
        by_digest[event.digest] = Content(event.size_bytes, state.now_ns)
    content = by_digest[event.digest]
    content.chunks.append(event.data)
    content.used_ns = state.now_ns


def apply_used(state: State, event: of.ContentUsed) -> None:
    content = state.uploads[event.role][event.digest]
    content.is_in_use, content.used_ns = event.is_in_use, state.now_ns


def apply_removed(state: State, event: of.ContentRemoved) -> None:
    del state.uploads[event.role][event.digest]
    if not state.uploads[event.role]:
        del state.uploads[event.role]


APPLY: dict[type, Callable[[State, Any], None]] = {
    of.ContentStored: apply_stored,
    of.ContentUsed: apply_used,
    of.ContentRemoved: apply_removed,
}
