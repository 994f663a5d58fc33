"""Read Spark's settings: properties files and amounts of memory."""

import re

from protocol.parsing.text_files import FileError, read_text
from schedulers.spark.errors import SparkError

_ENTRY = re.compile(r"((?:\\.|[^\\=:\s])*)\s*[=:]?\s*(.*)")
_ESCAPE = re.compile(r"\\(u[0-9a-fA-F]{4}|.)")
_ESCAPES = {"t": "\t", "n": "\n", "r": "\r", "f": "\f"}
_MEMORY = re.compile(r"([0-9]{1,18})(?:([kmgtp])b?|(b))?", re.IGNORECASE)


def read_properties(path: str) -> dict[str, str]:
    """Return the `spark.*` entries of a Java properties file. Raises: SparkError."""
    try:
        lines = iter(read_text(path).split("\n"))
    except FileError as error:
        raise SparkError(str(error)) from None
    properties = {}
    for line in lines:
        entry = line.lstrip()
        if entry.startswith(("#", "!")):
            continue
        while (len(entry) - len(entry.rstrip("\\"))) % 2:
            entry = entry[:-1] + next(lines, "").lstrip()
        if (match := _ENTRY.match(entry)) and match[1].startswith("spark."):
            properties[_unescape(match[1])] = _unescape(match[2].rstrip())
    return properties


def parse_mebibytes(key: str, text: str) -> int:
    """Parse an amount as Spark does: units are binary, and MiB by default. Raises: SparkError."""
    if not (match := _MEMORY.fullmatch(text.strip())):
        raise SparkError(f"{key}: {text!r} is not an amount of memory, such as 512m or 2g")
    unit = (match[2] or match[3] or "m").lower()
    return int(match[1]) << 10 * "bkmgtp".index(unit) >> 20


def _unescape(text: str) -> str:
    def replace(match: re.Match[str]) -> str:
        code = match[1]
        return chr(int(code[1:], 16)) if len(code) == 5 else _ESCAPES.get(code, code)

    return _ESCAPE.sub(replace, text)
