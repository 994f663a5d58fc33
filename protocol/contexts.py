"""The contexts that `quorate login` stores, so that clients need no flags or variables.

~/.quorate/contexts/
  current              the name of the context in use
  <name>.json          the masters, the principal and the default role
  <name>.credentials   a credentials file
"""

import json
import os
import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from protocol.errors import QuorateError
from protocol.parsing.addresses import parse_address
from protocol.parsing.text_files import FileError, read_json, read_text
from protocol.support.private_files import replace_private

VARIABLE = "QUORATE_CONTEXT"
DIRECTORY = ".quorate/contexts"  # Relative to the home directory.
_NAME = re.compile(r"\w[\w.@-]{0,63}", re.ASCII)


class ContextError(QuorateError):
    """A context is missing or damaged. The message names the remedy."""


@dataclass(frozen=True, slots=True)
class Context:
    """A cluster, the principal that uses it, and the role of jobs that name none."""

    name: str
    masters: tuple[str, ...]
    principal: str = ""
    role: str = ""

    @property
    def credentials(self) -> str:
        """The path of the context's credentials file."""
        return str(_path(self.name, ".credentials"))


def find_context(masters: Sequence[str] = ()) -> Context | None:
    """Return the context in use or, if `masters` are given, a context for their cluster.

    Raises: ContextError.
    """
    name = current_name()
    if not masters:
        return read_context(name) if name else None
    names = [name] if is_selected() else sorted(list_names(), key=lambda each: each != name)
    contexts = map(read_context, names)
    return next((each for each in contexts if set(masters) <= set(each.masters)), None)


def is_selected() -> bool:
    """Return whether the environment names a context, which then overrides a dev cluster."""
    return bool(os.environ.get(VARIABLE))


def default_role(credentials: str) -> str:
    """Return the role of the context that owns this credentials file, or "".

    Raises: ContextError.
    """
    context = context_of(credentials)
    return context.role if context else ""


def context_of(credentials: str) -> Context | None:
    """Return the context that owns this credentials file, if any. Raises: ContextError."""
    path = Path(credentials)
    is_owned = path.parent == _directory() and path.suffix == ".credentials"
    return read_context(path.stem) if is_owned else None


def current_name() -> str:
    """Return the name of the context in use, or "" if there is none. Raises: ContextError."""
    if name := os.environ.get(VARIABLE):
        return name
    path = _directory() / "current"
    try:
        return read_text(str(path)).strip() if os.path.exists(path) else ""
    except FileError as error:
        raise ContextError(f"{error}; run `quorate context use NAME`") from None


def list_names() -> list[str]:
    """Return the names of all contexts."""
    if not os.access(_directory(), os.R_OK):
        return []
    return sorted(path.stem for path in _directory().glob("*.json") if _NAME.fullmatch(path.stem))


def read_context(name: str) -> Context:
    """Return the context with this name. Raises: ContextError."""
    path = _path(name, ".json")
    if not os.path.exists(path):
        raise ContextError(
            f"no context {name}; see `quorate context list`, or create it with `quorate login`"
        )
    remedy = f"run `quorate logout {name}` and then `quorate login`"
    try:
        found = read_json(str(path))
    except FileError as error:
        raise ContextError(f"{error}; {remedy}") from None
    match found:
        case {"masters": [_, *_] as masters, "principal": str(principal), "role": str(role)} if all(
            map(_is_address, masters)
        ):
            return Context(name, tuple(masters), principal, role)
    raise ContextError(f"{path}: expected valid masters, a principal and a role; {remedy}")


def save_context(context: Context, credentials: str) -> None:
    """Store a context with the text of its credentials file. Raises: ContextError, OSError."""
    path = _path(context.name, ".json")
    path.parent.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    path.parent.mkdir(mode=0o700, exist_ok=True)
    content = {"masters": context.masters, "principal": context.principal, "role": context.role}
    path.unlink(missing_ok=True)  # A crash must not pair the old masters with the new secret.
    replace_private(context.credentials, credentials)
    replace_private(path, json.dumps(content, indent=2) + "\n")


def use_context(name: str) -> None:
    """Make later commands use this context. Raises: ContextError, OSError."""
    read_context(name)
    replace_private(_directory() / "current", f"{name}\n")


def remove_context(name: str) -> None:
    """Delete a context, even a damaged one, with its secret. Raises: ContextError, OSError."""
    current = _directory() / "current"
    is_current = current.exists() and current.read_bytes().strip() == name.encode()
    paths = [_path(name, ".json"), _path(name, ".credentials")]
    if not is_current and not any(path.exists() for path in paths):
        raise ContextError(f"no context {name}; see `quorate context list`")
    for path in (current, *paths) if is_current else paths:
        path.unlink(missing_ok=True)


def check_name(name: str) -> None:
    """Raises: ContextError if `name` cannot name a context."""
    if not _NAME.fullmatch(name):
        raise ContextError(
            f"context name {name[:80]!r} is not valid: use 1 to 64 letters, digits and _ . @ -"
        )


def _is_address(value: object) -> bool:
    try:
        return isinstance(value, str) and bool(parse_address(value))
    except ValueError:
        return False


def _directory() -> Path:
    return Path(os.path.expanduser("~"), DIRECTORY)


def _path(name: str, suffix: str) -> Path:
    check_name(name)
    return _directory() / f"{name}{suffix}"
