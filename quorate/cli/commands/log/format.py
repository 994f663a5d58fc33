"""Format the events in log entries as JSON objects or as lines of text."""

import dataclasses
import json
import re
import shlex
from base64 import b64encode
from collections.abc import Iterator
from enum import Enum
from typing import Any

from protocol.messages.values import Image, SecretVerifier, TaskDescription, Uri
from protocol.model.uris import redact_secrets
from protocol.resources import Resources, format_resources
from quorate.cli.commands.log.log_types import LogType
from quorate.cli.output.durations import SECOND_NS, format_time
from quorate.cli.output.json_views import plain_resources
from rlog.kv.messages import KeysStored, Packed
from rlog.kv.packed import LINE, unpack, unpack_names
from rlog.messages import Entry
from rlog.raft.membership import BOOTSTRAP, CONFIGURATION, NOOP, kind_of, members_of


def plain(value: Any) -> Any:
    """Convert a record recursively to JSON values."""
    if isinstance(value, Resources):
        return plain_resources(value)
    if isinstance(value, Enum):
        return value.name
    if isinstance(value, bytes):
        return _text_of(value)
    if isinstance(value, Packed):
        return plain(unpack(value))
    if isinstance(value, tuple | list):
        return [plain(each) for each in value]
    if isinstance(value, dict):
        return {str(key): plain(each) for key, each in value.items()}
    value = redact(value)
    if dataclasses.is_dataclass(value):
        found = {f.name: plain(getattr(value, f.name)) for f in dataclasses.fields(value)}
        if isinstance(value, KeysStored):
            found["keys"] = unpack_names(value.keys)
        return found
    return value


def redact(record: Any) -> Any:
    """Return the record without a verifier's keys, or the credentials in a URI or image name."""
    if isinstance(record, SecretVerifier):
        return SecretVerifier()
    if isinstance(record, Uri):
        return dataclasses.replace(record, value=redact_secrets(record.value))
    if isinstance(record, Image):
        return dataclasses.replace(record, name=redact_secrets(record.name))
    if isinstance(record, TaskDescription) and record.opaque:
        # The Mesos gateway keeps the original messages in these fields, with their URIs.
        execution = dataclasses.replace(record.execution, data=_redact_json(record.execution.data))
        return dataclasses.replace(record, opaque=_redact_json(record.opaque), execution=execution)
    return record


def _redact_json(content: bytes) -> bytes:
    return redact_secrets(content.decode(errors="surrogateescape")).encode(errors="surrogateescape")


def _text_of(value: bytes) -> str | dict[str, str]:
    """Return UTF-8 bytes as searchable text, and other bytes as an object with a base64 field."""
    try:
        return value.decode()
    except UnicodeDecodeError:
        return {"base64": b64encode(value).decode()}


TEXT_CHARS_MAX = 120  # The longest value in a line of text.
ITEMS_MAX = 3  # The number of list items shown in a line of text.
SECRETS = ("token",)  # A framework's token lets its holder take over the framework.
OWNERS = ("framework_id", "agent_id")  # These IDs can qualify a name, as in `fw-1/web-0`.
TIMESTAMP_FIELDS = (
    "begin_ns",
    "end_ns",
    "expires_ns",
    "kill_ns",
    "overlap_until_ns",
    "stamp_ns",
    "start_ns",
    "until_ns",
)
_PLAIN_WORD = re.compile(r"[\w.:/@%+,-]+")
_WORDS = re.compile(r"[A-Z][a-z]*")


def lines_of(entry: Entry, committed: int, log_type: LogType) -> Iterator[dict[str, Any]]:
    """Yield a JSON object for each event in an entry."""
    position: dict[str, Any] = {"index": entry.index, "term": entry.term}
    if entry.index > committed:
        position["is_committed"] = (
            False  # The entry may be committed without this replica knowing it.
        )
    kind = kind_of(entry.command)
    if kind == NOOP:
        yield {"kind": "noop", **position}
    elif kind == CONFIGURATION:
        voters, learners = members_of(entry.command)
        members = {"voters": list(voters), "learners": list(learners)}
        yield {"kind": "configuration", **position, **members}
    elif kind == BOOTSTRAP:
        yield {"kind": "founding", **position, "cluster_id": entry.command[1:].decode()}
    else:
        stamp_ns, events = log_type.machine.decode(entry.command[1:])
        for event in events:
            yield {
                "kind": "event",
                **position,
                "stamp": format_time(stamp_ns),
                "stamp_ns": stamp_ns,
                "event": type(event).__name__,
                "fields": plain(event),
            }


@dataclasses.dataclass(frozen=True, slots=True)
class EventLine:
    """The text form of one event."""

    index: int
    stamp_ns: int  # 0 for Raft's own entries, which have no timestamp.
    name: str  # For example, `task launched`.
    values: tuple[tuple[str, str], ...]
    event: object = None  # None for Raft's own entries.

    def __str__(self) -> str:
        when = format_time(self.stamp_ns)[:23] + "Z" if self.stamp_ns else "-"
        values = " ".join(f"{name}={value}" for name, value in self.values)
        return f"{self.index:>8}  {when:<24}  {self.name:<22}  {values}".rstrip()

    def is_of(self, kinds: tuple[str, ...]) -> bool:
        """Return whether the event's name starts with one of `kinds`, or `kinds` is empty."""
        wanted = [kind.replace(" ", "").lower() for kind in kinds]
        name = self.name.replace(" ", "")
        return any(name.startswith(each) for each in wanted) if wanted else True

    def is_about(self, names: tuple[str, ...]) -> bool:
        """Return whether the event mentions all of `names`.

        A name such as `fw-1/web-0` matches only within that framework or agent.
        """
        if not names:
            return True
        found = {value.strip('"') for _, value in self.values}.union(_names_in(self.event))
        owners = {value for name, value in self.values if name in OWNERS}
        split = {name: name.partition("/") for name in names}
        return all(
            name in found or (owner in owners and rest in found)
            for name, (owner, _, rest) in split.items()
        )


def describe_entry(entry: Entry, log_type: LogType) -> Iterator[EventLine]:
    """Yield the text form of each event in an entry."""
    kind = kind_of(entry.command)
    if kind == NOOP:
        yield EventLine(entry.index, 0, "leader began", (("term", str(entry.term)),))
    elif kind == CONFIGURATION:
        voters, learners = members_of(entry.command)
        members = {"voters": ",".join(voters), "learners": ",".join(learners)}
        found = tuple((name, value) for name, value in members.items() if value)
        yield EventLine(entry.index, 0, "members changed", found)
    elif kind == BOOTSTRAP:
        yield EventLine(
            entry.index, 0, "log founded", (("cluster_id", entry.command[1:].decode()),)
        )
    else:
        stamp_ns, events = log_type.machine.decode(entry.command[1:])
        for event in events:
            name = " ".join(word.lower() for word in _WORDS.findall(type(event).__name__))
            yield EventLine(
                entry.index, stamp_ns, name, tuple(dict(_values_of(event)).items()), event
            )


def _names_in(value: Any) -> Iterator[str]:
    """Yield every string in a record, untruncated, including the items of lists."""
    if isinstance(value, str):
        yield from unpack_names(value)
    elif isinstance(value, tuple):
        for item in value:
            yield from _names_in(item)
    elif dataclasses.is_dataclass(value):
        for each in dataclasses.fields(value):
            if each.name not in SECRETS:
                yield from _names_in(getattr(value, each.name))


def _values_of(record: Any) -> Iterator[tuple[str, str]]:
    """Yield the name and value of each field that is set, including those of nested records."""
    record = redact(record)
    for each in dataclasses.fields(record):
        value = getattr(record, each.name)
        if each.name in SECRETS:
            continue
        if isinstance(value, Packed):
            value = tuple(unpack(value))
        elif isinstance(value, str) and LINE in value:
            value = tuple(unpack_names(value))
        if isinstance(value, Resources):
            if not value.is_empty:
                yield each.name, json.dumps(format_resources(value), ensure_ascii=False)
        elif dataclasses.is_dataclass(value):
            yield from _values_of(value)
        elif isinstance(value, tuple):
            if value:
                yield each.name, _list(each.name, value)
        elif isinstance(value, Enum):
            if value.value:
                yield each.name, value.name.lower()
        elif value:
            yield _named(each.name, value)


def _named(name: str, value: object) -> tuple[str, str]:
    if isinstance(value, bytes):
        return name, f"{len(value)}_bytes"
    if isinstance(value, bool):
        return name, "yes"
    if isinstance(value, int) and name in TIMESTAMP_FIELDS:
        return name.removesuffix("_ns"), format_time(value)
    if isinstance(value, int) and name.endswith("_ns"):
        return name.removesuffix("_ns"), f"{value / SECOND_NS:g}s"
    return name, _word(str(value))


def _list(name: str, items: tuple[Any, ...]) -> str:
    """Format a list as one value: a command with shell quoting, or else the first few items."""
    return _word(shlex.join(items) if name == "command" else ", ".join(_items_of(items)))


def _items_of(items: tuple[Any, ...]) -> Iterator[str]:
    for item in items[:ITEMS_MAX]:
        if dataclasses.is_dataclass(item):
            yield "/".join(value for _, value in _values_of(item)) or "-"
        else:
            yield _named("", item)[1].strip('"')
    if len(items) > ITEMS_MAX:
        yield f"… {len(items)} in all"


def _word(text: str) -> str:
    """Truncate the text, and quote it unless it is a single plain word."""
    if len(text) > TEXT_CHARS_MAX:
        text = text[: TEXT_CHARS_MAX - 1] + "…"
    return text if _PLAIN_WORD.fullmatch(text) else json.dumps(text, ensure_ascii=False)
