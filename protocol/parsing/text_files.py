"""Read text, TOML and JSON files within a size limit, whatever the locale and the line ends."""

import codecs
import os
from collections.abc import Callable
from typing import Any, BinaryIO

from protocol.parsing.documents import parse_json, parse_toml

FILE_BYTES_MAX = 1 << 20  # Far above any hand-written file, and parsed in about a second.

# UTF-32 comes first because its little-endian mark begins with that of UTF-16.
_MARKS = (
    (codecs.BOM_UTF32_LE, "utf-32-le"),
    (codecs.BOM_UTF32_BE, "utf-32-be"),
    (codecs.BOM_UTF16_LE, "utf-16-le"),
    (codecs.BOM_UTF16_BE, "utf-16-be"),
)


class FileError(ValueError):
    """A file is unreadable or malformed. The message names the file and the cause."""


def read_toml(path: str, parse_float: Callable[[str], Any] = float) -> dict[str, Any]:
    """Return the content of a TOML file. Raises: FileError."""
    text = read_text(path)
    try:
        return parse_toml(text, parse_float)
    except ValueError as error:
        raise FileError(f"{path}: {error}") from None


def read_json(path: str) -> Any:
    """Return the content of a JSON file. Raises: FileError."""
    text = read_text(path)
    try:
        return parse_json(text)
    except ValueError as error:
        raise FileError(f"{path}: {error}") from None


def read_text(path: str, bytes_max: int = FILE_BYTES_MAX) -> str:
    """Return the text of a file, as `read_stream` does. Raises: FileError."""
    try:
        with open(expand_home(path), "rb") as file:
            return read_stream(file, path, bytes_max)
    except OSError as error:
        raise FileError(f"{path}: {error.strerror}") from None


def read_stream(file: BinaryIO, source: str, bytes_max: int = FILE_BYTES_MAX) -> str:
    """Decode UTF-8, UTF-16 or UTF-32 text, without byte order marks and with line feeds only.

    `source` names the file in errors. Split the result at line feeds: `str.splitlines` also splits
    at characters that may be part of a value.
    Raises: FileError, OSError.
    """
    content = file.read(bytes_max + 1)
    if len(content) > bytes_max:
        raise FileError(
            f"{source}: the content is over the limit of {bytes_max} bytes; shorten or split it"
        )
    encoding = _detect_encoding(content)
    try:
        text = _normalize(content.decode(encoding))
    except UnicodeDecodeError as error:
        line = _normalize(content[: error.start].decode(encoding)).count("\n") + 1
        raise FileError(
            f"{source}: line {line} is not UTF-8, UTF-16 or UTF-32 text; save the file as UTF-8"
        ) from None
    if "\0" in text:
        raise FileError(f"{source}: the file has NUL bytes; save it as UTF-8 text")
    return text


def expand_home(path: str) -> str:
    """Expand a leading `~`, which no shell expands in a file or after `--flag=`.

    A path that exists as it is written stays unchanged, because it may hold data.
    """
    return os.path.expanduser(path) if path.startswith("~") and not os.path.lexists(path) else path


def _detect_encoding(content: bytes) -> str:
    for mark, encoding in _MARKS:
        if content.startswith(mark):
            return encoding
    # Every format begins with an ASCII character, which UTF-16 pairs with one NUL byte.
    if len(content) >= 2 and content[:2].count(0) == 1:
        return "utf-16-le" if content[0] else "utf-16-be"
    return "utf-8"


def _normalize(text: str) -> str:
    text = text.replace("\r\n", "\n").replace("\r", "\n")
    # Files that were concatenated have a byte order mark at the start of a later line.
    return text.lstrip("\ufeff").replace("\n\ufeff", "\n")
