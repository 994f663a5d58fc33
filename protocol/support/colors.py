"""Colour terminal output with ANSI escape sequences."""

import os
from typing import TextIO

CODES = {"bold": 1, "dim": 2, "red": 31, "green": 32, "yellow": 33, "blue": 34}


def supports_colors(stream: TextIO) -> bool:
    """Return whether the stream is a colour terminal. NO_COLOR and FORCE_COLOR override that."""
    if os.environ.get("NO_COLOR") or os.environ.get("TERM") == "dumb":
        return False
    return bool(os.environ.get("FORCE_COLOR")) or stream.isatty()


def paint(text: str, style: str) -> str:
    """Return the text in one of the styles in `CODES`, or unchanged if `style` is empty."""
    return f"\x1b[{CODES[style]}m{text}\x1b[0m" if style and text else text
