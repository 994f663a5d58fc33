"""Transactions as lines of JSON: one for each key, as `quorate state get -o json` prints them."""

from typing import Annotated, BinaryIO

import msgspec

from rlog.kv.messages import Change, Condition

BYTES_MAX = 4 << 20  # of all lines: as many as the largest transaction may need

Version = Annotated[int, msgspec.Meta(ge=0, le=(1 << 63) - 1)]


class Line(msgspec.Struct, forbid_unknown_fields=True):
    """A key: what it becomes, and which version it must have before."""

    key: str
    value: str | msgspec.UnsetType | None = msgspec.UNSET  # null: is deleted; without: stays
    base64: bytes | msgspec.UnsetType = msgspec.UNSET  # the same of what is no text
    version: Version | msgspec.UnsetType = msgspec.UNSET  # 0: it must not be there
    lease: str = ""  # the key ends with it

    def __post_init__(self) -> None:
        """Raises: ValueError."""
        left_out = [self.value, self.base64].count(msgspec.UNSET)
        if left_out == 0 or (left_out == 2 and self.version is msgspec.UNSET):
            raise ValueError("must say `value`, `base64` or neither but `version`")


def read_transaction(file: BinaryIO) -> tuple[list[Change], list[Condition]]:
    """Return what is to be changed, and what must be true before. Raises: ValueError."""
    content = file.read(BYTES_MAX + 1)
    if len(content) > BYTES_MAX:
        raise ValueError(f"a transaction of more than {BYTES_MAX} bytes; divide it")
    changes: list[Change] = []
    conditions: list[Condition] = []
    for number, text in enumerate(content.splitlines(), 1):
        if not text.strip():
            continue
        try:
            line = msgspec.json.decode(text, type=Line)
        except msgspec.DecodeError as error:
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
