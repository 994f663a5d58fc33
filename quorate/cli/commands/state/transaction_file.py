"""Parse a transaction file, which has one JSON line per key as in `quorate state get -o json`."""

from typing import Annotated, BinaryIO

import msgspec

from protocol.parsing.documents import parse_json
from protocol.parsing.text_files import read_stream
from rlog.kv.messages import Change, Condition

BYTES_MAX = 4 << 20  # Enough for the encoding of the largest transaction.

Version = Annotated[int, msgspec.Meta(ge=0, le=(1 << 63) - 1)]


class Line(msgspec.Struct, forbid_unknown_fields=True):
    """The new value of a key and the version that the key must currently have."""

    key: str
    # null deletes the key. If the field is omitted, the key is unchanged.
    value: str | msgspec.UnsetType | None = msgspec.UNSET
    base64: bytes | msgspec.UnsetType = msgspec.UNSET  # The new value, if it is binary.
    version: Version | msgspec.UnsetType = msgspec.UNSET  # 0 requires that the key does not exist.
    lease: str = ""  # The key is deleted when this lease ends.

    def __post_init__(self) -> None:
        """Raises: ValueError."""
        left_out = [self.value, self.base64].count(msgspec.UNSET)
        if left_out == 0 or (left_out == 2 and self.version is msgspec.UNSET):
            raise ValueError("a line needs exactly one of `value` and `base64`, or only `version`")


def read_transaction(file: BinaryIO) -> tuple[list[Change], list[Condition]]:
    """Return the changes and their preconditions. Raises: ValueError."""
    content = read_stream(file, "the transaction", BYTES_MAX)
    changes: list[Change] = []
    conditions: list[Condition] = []
    for number, text in enumerate(content.split("\n"), 1):
        if not text.strip():
            continue
        try:
            line = msgspec.json.decode(text, type=Line)
            parse_json(text)  # Refuses a repeated key, of which msgspec keeps the last value.
        except ValueError as error:
            raise ValueError(f"line {number}: {error}") from None
        if line.version is not msgspec.UNSET:
            conditions.append(Condition(line.key, line.version))
        if line.value is None:
            changes.append(Change(line.key, is_expunged=True))
        elif line.base64 is not msgspec.UNSET:
            changes.append(Change(line.key, line.base64, lease=line.lease))
        elif line.value is not msgspec.UNSET:
            changes.append(Change(line.key, line.value.encode(), lease=line.lease))
    return changes, conditions
