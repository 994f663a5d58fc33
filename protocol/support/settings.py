"""Load a daemon's settings from a TOML file, then flags, then `--set key=value` arguments.

A later source overrides an earlier one. An unknown key is an error that names the key's path.
"""

import difflib
import tomllib
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, TypeVar

import msgspec

from protocol.errors import QuorateError

S = TypeVar("S", bound=msgspec.Struct)


class ConfigError(QuorateError):
    """A setting is invalid. The message is one line for the operator."""


def load_settings(
    kind: type[S], path: str, flags: Mapping[str, object], settings: Sequence[str]
) -> S:
    """Return the merged settings as a `kind`. A list may be given as a comma-separated string.

    Raises: ConfigError, which names the file, the key and the expected value.
    """
    tree = _read_toml(path) if path else {}
    tree.update(flags)
    for setting in settings:
        _put(tree, setting)
    for field in msgspec.structs.fields(kind):
        value = tree.get(field.encode_name)
        if isinstance(value, str) and field.type == tuple[str, ...]:
            tree[field.encode_name] = [part for part in value.replace(" ", "").split(",") if part]
    try:
        return msgspec.convert(tree, kind, strict=False)
    except msgspec.ValidationError as error:
        raise ConfigError(_explain(str(error), kind, path, (*flags, *settings))) from None


def _read_toml(path: str) -> dict[str, Any]:
    try:
        return tomllib.loads(Path(path).read_text())
    except OSError as error:
        raise ConfigError(f"{path}: {error.strerror}") from None
    except (tomllib.TOMLDecodeError, UnicodeDecodeError) as error:
        raise ConfigError(f"{path}: invalid TOML: {error}") from None


def _put(tree: dict[str, Any], setting: str) -> None:
    key, equals, value = setting.partition("=")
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
    is_of_file = all(each.partition("=")[0] != key for each in given)
    where = f"{path}: " if path and is_of_file else ""
    return f"{where}{key}: {text[0].lower()}{text[1:]}"
