"""Load a daemon's settings from a TOML file, then flags, then `--set key=value` arguments.

A later source overrides an earlier one. An unknown key is an error that names the key's path.
"""

import difflib
from collections.abc import Mapping, Sequence
from typing import Any, TypeVar

import msgspec

from protocol.errors import QuorateError
from protocol.parsing.documents import parse_toml
from protocol.parsing.durations import parse_seconds
from protocol.parsing.sizes import parse_size
from protocol.parsing.text_files import FileError, expand_home, read_toml

S = TypeVar("S", bound=msgspec.Struct)

_BOOLEANS = {"yes": True, "on": True, "no": False, "off": False}  # Besides true, false, 1 and 0.
_PATH_SUFFIXES = ("_dir", "_file", "config", "credentials", "_logins", "_changes")


class ConfigError(QuorateError):
    """A setting is invalid. The message is one line for the operator."""


def load_settings(
    kind: type[S], path: str, flags: Mapping[str, object], settings: Sequence[str]
) -> S:
    """Return the merged settings as a `kind`. A list may be given as a comma-separated string.

    A key that ends in `_s` also takes a duration, and a key with the word `bytes` takes a size.
    Raises: ConfigError, which names the file, the key and the expected value.
    """
    tree = _read_toml(path) if path else {}
    tree.update(flags)
    for setting in settings:
        _put(tree, setting)
    given = (*flags, *settings)
    for field in msgspec.structs.fields(kind):
        key = field.encode_name
        if isinstance(tree.get(key), str):
            try:
                tree[key] = _parse_text(key, field.type, tree[key])
            except ValueError as error:
                raise ConfigError(f"{_source_of(key, path, given)}{key}: {error}") from None
    try:
        return msgspec.convert(tree, kind, strict=False)
    except msgspec.ValidationError as error:
        raise ConfigError(_explain(str(error), kind, path, given)) from None


def _parse_text(key: str, annotation: object, text: str) -> object:
    """Convert the spellings that msgspec does not know. Raises: ValueError."""
    if "\0" in text:
        raise ValueError("must not contain a NUL character")
    if annotation == tuple[str, ...]:
        return _parse_list(text)
    if annotation is bool:
        return _BOOLEANS.get(text.lower(), text)
    if annotation is str:
        return expand_home(text) if key.endswith(_PATH_SUFFIXES) else text
    if key.endswith("_s"):
        return parse_seconds(text)
    if "bytes" in key.split("_") and text[-1:].isalpha():
        return parse_size(text)
    return text


def _parse_list(text: str) -> object:
    if text.replace(" ", "").startswith(('["', "['", "[]")):  # Unlike [::1]:7000, a TOML array.
        return parse_toml(f"list = {text}")["list"]
    return [part.strip() for part in text.split(",") if part.strip()]


def _read_toml(path: str) -> dict[str, Any]:
    try:
        return read_toml(path)
    except FileError as error:
        raise ConfigError(str(error)) from None


def _put(tree: dict[str, Any], setting: str) -> None:
    key, equals, value = (part.strip() for part in setting.partition("="))
    if not equals or not key:
        raise ConfigError(f"--set {setting}: must be key=value")
    *parents, last = key.split(".")
    for parent in parents:
        inner = tree.setdefault(parent, {})
        if not isinstance(inner, dict):
            raise ConfigError(f"--set {setting}: {parent} is a value, not a table")
        tree = inner
    tree[last] = value


def _explain(error: str, kind: type[msgspec.Struct], path: str, given: Sequence[str]) -> str:
    """Rewrite a msgspec error so that it names the key as the operator wrote it.

    `given` holds the keys or `key=value` pairs that came from the command line and not the file.
    """
    text, _, location = error.partition(" - at `$")
    key = location.strip("`.")
    if text.startswith("Object contains unknown field"):
        name = text.split("`")[1]
        near = difflib.get_close_matches(name, kind.__struct_fields__, 1)
        hint = f"; did you mean {near[0]}?" if near and not key else ""
        text, key = f"unknown key{hint}", f"{key}.{name}".strip(".")
    return f"{_source_of(key, path, given)}{key}: {text[0].lower()}{text[1:]}"


def _source_of(key: str, path: str, given: Sequence[str]) -> str:
    """Return the file's name as a prefix for errors, unless the command line set the key."""
    is_of_file = all(each.partition("=")[0].strip() != key for each in given)
    return f"{path}: " if path and is_of_file else ""
