"""Split lists whose items may contain brackets or quotes."""

import re

_GROUP = r"""\[[^\[\]]*\]|\{[^{}]*\}|\([^()]*\)|"[^"]*\""""


def split_outside_groups(text: str, separator: str) -> list[str]:
    """Split at a regular expression, except within brackets and double quotes.

    Items are stripped of white space, and empty items are left out.
    """
    items, begin = [], 0
    for found in re.finditer(f"{_GROUP}|(?P<separator>{separator})", text):
        if found["separator"] is not None:
            items.append(text[begin : found.start()])
            begin = found.end()
    items.append(text[begin:])
    return [item.strip() for item in items if item.strip()]


def unquote(text: str) -> str:
    """Remove one pair of matching quotes that encloses the whole text."""
    is_quoted = len(text) >= 2 and text[0] == text[-1] and text[0] in "\"'"
    return text[1:-1] if is_quoted and text[0] not in text[1:-1] else text
