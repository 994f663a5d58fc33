"""Match untrusted regular expressions in linear time, using RE2."""

from functools import lru_cache
from typing import Any

PROGRAM_MAX = 100  # RE2 instructions; one match then takes about 30 µs at worst.
MEMORY_BYTES_MAX = 64 << 10  # Per pattern. With less, adversarial patterns are ten times slower.
CACHED_PATTERNS_MAX = 1024  # Compiled patterns.
CACHED_RESULTS_MAX = 1 << 14  # Many agents share a few rack and zone values, so results are cached.


def validate_pattern(pattern: str) -> str | None:
    """Return an error message if the pattern is invalid or too complex, otherwise None."""
    import re2

    try:
        size: int = _compile(pattern).programsize
    except re2.error as error:
        text = error.args[0]
        return text.decode(errors="replace") if isinstance(text, bytes) else str(text)
    if size > PROGRAM_MAX:
        return f"it compiles to {size} instructions; at most {PROGRAM_MAX} are allowed"
    return None


@lru_cache(CACHED_RESULTS_MAX)
def matches(pattern: str, text: str) -> bool:
    """Return whether the whole text matches the pattern, which must be valid."""
    return _compile(pattern).fullmatch(text) is not None


@lru_cache(CACHED_PATTERNS_MAX)
def _compile(pattern: str) -> Any:
    """Raises: re2.error."""
    import re2  # Imported lazily: it takes 3 MB, and few processes need it.

    options = re2.Options()
    options.max_mem = MEMORY_BYTES_MAX
    options.never_capture = True
    options.log_errors = False
    return re2.compile(pattern, options)
