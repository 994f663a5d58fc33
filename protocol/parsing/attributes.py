"""Parse agent attributes such as `rack:r1;zone:a`."""

import re

from protocol.parsing.lists import split_outside_groups, unquote
from protocol.parsing.numbers import show

ATTRIBUTES_MAX = 64

_NEXT = r"[A-Za-z_][\w./-]{0,127}\s?(?:=|:(?!//))"  # The start of another attribute.
_ITEM = re.compile(r"([^:=!<>~,\"'{}\[\]]+)(?::|==?)(.+)")


def parse_attribute_list(text: str) -> dict[str, str]:
    """Parse `name:value` or `name=value` items that semicolons, commas or line ends separate.

    A comma separates items only if another name follows it, so `disks:ssd,hdd` is one attribute.
    Raises: ValueError.
    """
    found: dict[str, str] = {}
    for part in split_outside_groups(text, r"[;\n]"):
        items = split_outside_groups(part, rf",\s{{0,8}}(?={_NEXT})")
        for position, item in enumerate(items, 1):
            name, value = _parse_item(item, part, is_before_comma=position < len(items))
            if name in found:
                raise ValueError(f"{name} is given twice")
            found[name] = value
    if len(found) > ATTRIBUTES_MAX:
        raise ValueError(f"{len(found)} given, but the limit is {ATTRIBUTES_MAX}")
    return found


def _parse_item(item: str, part: str, *, is_before_comma: bool) -> tuple[str, str]:
    found = _ITEM.fullmatch(item)
    name, value = (found[1].strip(), found[2].strip()) if found else ("", "")
    if not name or not unquote(value):
        raise ValueError(f"{show(item)} is not name:value")
    if unquote(value) != value:
        return name, unquote(value)
    # `peers:a:1,b:2` and `rack:r1 zone:a` could each be one attribute or two.
    has_sign = len(split_outside_groups(value, "[:=]")) > 1
    if (is_before_comma and has_sign) or len(split_outside_groups(value, rf"\s(?={_NEXT})")) > 1:
        raise ValueError(
            f"{show(part)} is ambiguous; separate attributes with a semicolon, or put a value "
            'in double quotes, as in name:"a:1,b:2"'
        )
    return name, value
