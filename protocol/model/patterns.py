"""Patterns: regular expressions from strangers, matched in time that grows with the text alone."""

from functools import lru_cache
from typing import Any

PROGRAM_MAX = 100  # instructions: one text then takes some 30 µs at worst
MEMORY_BYTES_MAX = 64 << 10  # of one pattern; with less, mean ones are ten times slower
KEPT_MAX = 1024  # patterns
ANSWERS_MAX = 1 << 14  # agents are many, but their racks and zones few


def fault_of(pattern: str) -> str | None:
    """Return why a pattern is none that masters take, None when it is one."""
    import re2

    try:
        size: int = _compile(pattern).programsize
    except re2.error as error:
        text = error.args[0]
        return text.decode(errors="replace") if isinstance(text, bytes) else str(text)
    if size > PROGRAM_MAX:
        return f"it takes {size} steps, at most {PROGRAM_MAX} are allowed"
    return None


@lru_cache(ANSWERS_MAX)
def matches(pattern: str, text: str) -> bool:
    """Whether all of the text is of the pattern, which has no fault."""
    return _compile(pattern).fullmatch(text) is not None


@lru_cache(KEPT_MAX)
def _compile(pattern: str) -> Any:
    """Raises: re2.error."""
    import re2  # it takes 3 MB, and few processes ever see a pattern

    options = re2.Options()
    options.max_mem = MEMORY_BYTES_MAX
    options.never_capture = True
    options.log_errors = False
    return re2.compile(pattern, options)
