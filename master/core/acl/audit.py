"""The audit trail: a bounded record of principals' changes and of the tasks that they entered."""

import dataclasses
import re
from collections.abc import Iterator
from dataclasses import dataclass, replace

from master.core.acl.records import AuditRecord
from master.core.decision_builder import Outcome
from master.core.events import AuditRecorded
from master.core.settings import Settings
from master.core.state import State
from protocol.messages.values import Quantity
from protocol.model.bounds import format_duration
from protocol.model.quantities import format_quantities
from protocol.resources import Resources, format_resources
from protocol.support.decision import Decision

VERSION = 2  # The first log version with an audit trail.
RECORDS_MAX = 20_000  # About 4 MB. `apply` uses the limit, so it is not a setting.
TEXT_CHARS_MAX = 1000
NAME_CHARS_MAX = 300

_WORDS = re.compile(r"[A-Z][a-z]*")


@dataclass(frozen=True, slots=True)
class AppendAudit:
    """Record an action that has been authorized and that has no event of its own."""

    record: AuditRecorded


def decide_append(state: State, command: AppendAudit, now_ns: int, settings: Settings) -> Outcome:
    return Decision(audit_events(state, settings, command.record))


def is_audited(state: State, settings: Settings) -> bool:
    """Return whether principals are authenticated and the log's version has an audit trail."""
    return state.version >= VERSION and settings.file_principals is not None


def audit_events(
    state: State, settings: Settings, record: AuditRecorded
) -> tuple[AuditRecorded, ...]:
    """Return the record as an event, or nothing if the cluster keeps no audit trail."""
    return (bounded(record),) if is_audited(state, settings) else ()


def bounded(record: AuditRecorded) -> AuditRecorded:
    """Shorten a record's texts and escape their control characters."""
    return replace(
        record,
        action=_one_line(record.action, NAME_CHARS_MAX),
        role=_one_line(record.role.strip(), NAME_CHARS_MAX),
        text=_one_line(record.text, TEXT_CHARS_MAX),
    )


def apply_audit_recorded(state: State, event: AuditRecorded) -> None:
    """Append the record. At the limit, the principal with the most records loses its oldest one.

    A principal therefore cannot push the records of others out of the trail.
    """
    access = state.access
    access.audit_made += 1
    record = AuditRecord(access.audit_made, state.now_ns, event.action, event.role, event.text)
    access.audit.setdefault(event.principal, []).append(record)
    if access.audit_kept < RECORDS_MAX:
        access.audit_kept += 1
        return
    name, records = max(access.audit.items(), key=lambda item: (len(item[1]), -item[1][0].number))
    del records[0]
    if not records:
        del access.audit[name]


def describe_request(request: object) -> str:
    """Describe a request by its name and fields, such as `remove booking booking_id=night`."""
    name = type(request).__name__.removesuffix("ByOperator")
    return " ".join((*map(str.lower, _WORDS.findall(name)), *_fields_of(request)))


def _fields_of(record: object) -> Iterator[str]:
    assert dataclasses.is_dataclass(record)
    for field in dataclasses.fields(record):
        value = getattr(record, field.name)
        if field.name == "call" or not value:
            continue
        if field.name.endswith("_ns") and field.name not in ("start_ns", "end_ns"):
            yield f"{field.name.removesuffix('_ns')}={format_duration(value).replace(' ', '')}"
        else:
            yield f"{field.name}={_format(value)}"


def _format(value: object) -> str:
    match value:
        case Resources():
            return format_resources(value)
        case Quantity():
            return format_quantities({value.name: value.amount})
        case tuple():
            return ",".join(map(_format, value[:50]))
        case bool():
            return "yes"
    return f"({' '.join(_fields_of(value))})" if dataclasses.is_dataclass(value) else str(value)


def _one_line(text: str, chars_max: int) -> str:
    text = text[: chars_max + 1]
    if not text.isprintable():
        text = "".join(each if each.isprintable() else repr(each)[1:-1] for each in text)
    return text if len(text) <= chars_max else text[: chars_max - 1] + "…"
