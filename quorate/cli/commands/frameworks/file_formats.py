"""Parse a file in JSON, YAML or TOML into plain JSON values."""

import datetime
import json
import math
import os
import sys
import tomllib
from typing import Any

from protocol.parsing.documents import check_depth
from protocol.parsing.text_files import FileError, read_stream
from quorate.cli.commands.frameworks.problems import DefinitionError

FILE_BYTES_MAX = 4 << 20  # the limit of a request body
DEPTH_MAX = 64  # the limit of a request body
TOO_DEEP = f"the content is nested more than {DEPTH_MAX} levels deep"
FORMATS = {".json": "json", ".yaml": "yaml", ".yml": "yaml", ".toml": "toml"}


def read_file(path: str) -> tuple[str, str]:
    """Return a file's name in messages and its text. `-` is stdin.

    Raises: DefinitionError, OSError.
    """
    source = "stdin" if path == "-" else path
    try:
        if path == "-":
            return source, read_stream(sys.stdin.buffer, source, FILE_BYTES_MAX)
        with open(path, "rb") as file:
            return source, read_stream(file, source, FILE_BYTES_MAX)
    except FileError as error:
        raise DefinitionError(source, str(error).removeprefix(source).lstrip(": ")) from None


def find_format(path: str, text: str) -> str:
    """Return the format that the extension names, or else the one that the content suggests."""
    return FORMATS.get(os.path.splitext(path)[1].lower()) or _guess_format(text)


def parse_text(text: str, form: str, source: str, *, keeps_text: bool = False) -> Any:
    """Return the content. With `keeps_text`, a number such as 1.10 stays the text that was written.

    Raises: DefinitionError.
    """
    try:
        return _plain(_parse(text, form, source, keeps_text), 1, "") if text.strip() else None
    except json.JSONDecodeError as error:
        raise DefinitionError(source, f"{error.msg} (column {error.colno})", error.lineno) from None
    except RecursionError:
        raise DefinitionError(source, TOO_DEEP) from None
    except ValueError as error:  # TOML errors include their line.
        raise DefinitionError(source, str(error)) from None


def _guess_format(text: str) -> str:
    lines = (line.strip() for line in text.splitlines())
    first = next((line for line in lines if line and not line.startswith("#")), "")
    if first.startswith("["):
        return "toml" if first.lstrip("[ ")[:1].isalpha() else "json"
    if first.startswith("{"):
        return "json"
    return "toml" if "=" in first.partition(":")[0] else "yaml"


def _parse(text: str, form: str, source: str, keeps_text: bool) -> Any:
    fraction = str if keeps_text else float
    if form == "json":
        return json.loads(text, object_pairs_hook=_without_duplicates, parse_float=fraction)
    if form == "toml":
        check_depth(text, DEPTH_MAX)
        return tomllib.loads(text, parse_float=fraction)
    from quorate.cli.commands.frameworks.yaml_documents import YamlError, load_yaml

    try:
        return load_yaml(text, DEPTH_MAX, keeps_text=keeps_text)
    except YamlError as error:
        raise DefinitionError(source, str(error), error.line) from None


def _without_duplicates(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    result: dict[str, Any] = {}
    for key, value in pairs:
        if key in result:
            raise ValueError(f"the key {key!r} appears twice in one object")
        result[key] = value
    return result


def _plain(value: Any, depth: int, field: str) -> Any:
    """Return the value with only JSON's types. Raises: ValueError."""
    if isinstance(value, (dict, list)) and depth > DEPTH_MAX:
        raise ValueError(TOO_DEEP)
    if isinstance(value, dict):
        return {key: _plain(each, depth + 1, key) for key, each in value.items()}
    if isinstance(value, list):
        return [_plain(each, depth + 1, field) for each in value]
    if isinstance(value, (datetime.date, datetime.time)):
        return value.isoformat()
    if isinstance(value, float) and not math.isfinite(value):
        raise ValueError(f"{field}: {value} is not a finite number")
    return value
