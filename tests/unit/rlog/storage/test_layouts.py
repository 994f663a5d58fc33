"""What is laid out by hand for speed keeps every field that its record has, or gains."""

from collections.abc import Callable
from dataclasses import fields, is_dataclass
from typing import Any, get_args, get_origin, get_type_hints

import pytest

from rlog.fast_codec import decode_message, encode_message
from rlog.messages import Entry, RaftMessage
from rlog.storage import rows

LAYOUTS: dict[type, tuple[Callable[[Any], Any], Callable[[Any], Any]]] = {
    **dict.fromkeys(get_args(RaftMessage), (encode_message, decode_message)),
    Entry: (rows.pack_entry, lambda row: rows.unpack_entry(rows.INDEX.unpack(row[0])[0], row[1])),
    rows.Position: (rows.pack_position, rows.unpack_position),
    rows.Snapshot: (rows.pack_snapshot, rows.unpack_snapshot),
    rows.MemberState: (rows.pack_member_state, rows.unpack_member_state),
}


def fill(kind: Any, number: int) -> Any:
    """Return a value of a type that is no default, and another one in each field."""
    if get_origin(kind) is tuple:
        return (fill(get_args(kind)[0], number),)
    if not is_dataclass(kind):
        return kind(number)
    hints = get_type_hints(kind)
    return kind(*(fill(hints[each.name], place) for place, each in enumerate(fields(kind), 2)))  # type: ignore[operator]


@pytest.mark.parametrize("kind", LAYOUTS)
def test_no_field_is_lost(kind: Any) -> None:
    encode, decode = LAYOUTS[kind]
    message, default = fill(kind, 0), kind()
    for each in fields(kind):
        assert getattr(message, each.name) != getattr(default, each.name)
    assert decode(encode(message)) == message
