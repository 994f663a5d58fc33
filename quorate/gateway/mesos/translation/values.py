"""Translate the small values that many Mesos messages contain: ids, labels, times and bytes."""

import base64
import math
from collections.abc import Iterable
from typing import Any

import msgspec

from protocol.messages.values import Label
from protocol.model.bounds import LABELS_MAX, check_labels

Message = dict[str, Any]
SECOND_NS = 1_000_000_000
RESERVED_LABELS = "quorate."  # The prefix of labels that have a meaning to Quorate.


def read_id(message: Message, field: str) -> str:
    """Return the value of an id field, or "" if it is not set."""
    return str(message.get(field, {}).get("value", ""))


def write_id(value: str) -> Message:
    return {"value": value}


def read_bytes(message: Message, field: str) -> bytes:
    return base64.b64decode(message.get(field, ""))


def write_bytes(content: bytes) -> str:
    return base64.b64encode(content).decode()


def read_seconds(seconds: float | str, max_ns: int) -> int:
    """Convert seconds to nanoseconds between 0 and `max_ns`. Infinity is the maximum."""
    duration_ns = float(seconds) * SECOND_NS
    return 0 if math.isnan(duration_ns) else round(min(max(duration_ns, 0), max_ns))


def read_duration(message: Message, field: str) -> int:
    """Return a DurationInfo or TimeInfo field in nanoseconds, or 0 if it is not set."""
    return int(message.get(field, {}).get("nanoseconds", 0))


def write_unavailability(start_ns: int, end_ns: int) -> Message:
    """Return an Unavailability. An `end_ns` of 0 means that it has no end."""
    duration = {"duration": {"nanoseconds": end_ns - start_ns}} if end_ns else {}
    return {"start": {"nanoseconds": start_ns}, **duration}


def read_labels(message: Message) -> tuple[Label, ...]:
    """Return all labels in the field `labels` of a message."""
    listed = message.get("labels", {}).get("labels", ())
    return tuple(Label(each.get("key", ""), each.get("value", "")) for each in listed)


def read_listed_labels(message: Message) -> tuple[Label, ...]:
    """Return the labels that fit the native limits. The stored original keeps all of them."""
    labels = (each for each in read_labels(message) if not each.name.startswith(RESERVED_LABELS))
    return tuple(each for each in labels if check_labels((each,)) is None)[:LABELS_MAX]


def write_labels(labels: Iterable[Label]) -> Message:
    """Return `{"labels": Labels}` to merge into a message, or `{}` if there are no labels."""
    listed = [{"key": each.name, "value": each.value} for each in labels]
    return {"labels": {"labels": listed}} if listed else {}


def pack(message: Message) -> bytes:
    """Encode a message for the `opaque` field of a framework, a task or a status."""
    return msgspec.json.encode(message)


def unpack(opaque: bytes) -> Message:
    """Return the message in an `opaque` field, or `{}` if the field holds something else."""
    if not opaque:
        return {}
    try:
        return msgspec.json.decode(opaque, type=Message)
    except (msgspec.MsgspecError, ValueError, RecursionError):
        return {}
