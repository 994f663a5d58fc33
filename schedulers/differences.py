"""Compare a requested definition with the stored one, for the responses that `plan` prints."""

from collections.abc import Iterator
from typing import Any

import msgspec

Json = dict[str, Any]


def differences(old: Any, new: Any, path: str = "") -> Iterator[Json]:
    """Yield the path, the old value and the new value of each field in which two values differ."""
    if isinstance(old, dict) and isinstance(new, dict):
        for key in dict.fromkeys([*old, *new]):
            yield from differences(old.get(key), new.get(key), f"{path}/{key}")
    elif isinstance(old, list | tuple) and isinstance(new, list | tuple) and len(old) == len(new):
        for index, pair in enumerate(zip(old, new, strict=True)):
            yield from differences(*pair, f"{path}({index})")
    elif old != new:
        yield {"path": path, "from": old, "to": new}


def planned_change(name: str, role: str, old: msgspec.Struct | None, new: msgspec.Struct) -> Json:
    """Return the effect of storing the definition `new` in place of `old`."""
    change = "created" if old is None else "unchanged" if old == new else "updated"
    fields = differences(*map(msgspec.to_builtins, (old, new))) if change == "updated" else ()
    return {"name": name, "role": role, "change": change, "fields": list(fields)}
