"""Every public Python name of each release still imports and accepts the same calls."""

import functools
import inspect
import pkgutil

import pytest

from .surface.manifest import read_manifest
from .surface.python_api import describe, describe_members
from .surface.signatures import is_compatible

members_of = functools.cache(describe_members)


def find_break(path, recorded):
    """Return how the current code breaks the recorded description of `path`, or None."""
    owner_path, _, name = path.rpartition(".")
    try:
        owner = pkgutil.resolve_name(owner_path)
        if inspect.isclass(owner):
            current = members_of(owner).get(name) or describe(getattr(owner, name))
        else:
            value = getattr(owner, name)
            current = describe(value)
            if recorded.startswith("is "):
                is_same = value is pkgutil.resolve_name(recorded.removeprefix("is "))
                return None if is_same else f"no longer {recorded}"
            base = recorded.partition(" < ")[2]
            if base and not issubclass(value, pkgutil.resolve_name(base)):
                return f"no longer a subclass of {base}"
    except (ImportError, AttributeError) as error:
        return f"missing ({error})"
    if recorded in ("value", "attribute", current):
        return None
    if "(" in recorded and is_compatible(recorded, current):
        return None
    return f"was {recorded}, is {current}"


def test_public_names_keep_their_paths_and_signatures(release):
    recorded = read_manifest(release / "surface/python.txt")
    breaks = {path: find_break(path, " ".join(words)) for path, words in recorded.items()}
    lines = [f"{path}: {text}" for path, text in breaks.items() if text]
    assert not lines, "Keep each old name as an alias:\n" + "\n".join(lines)


@pytest.mark.parametrize(
    ("path", "recorded"),
    [
        ("schedulers.no_such_module.Driver", "value"),
        ("schedulers.NoSuchClass", "value"),
        ("schedulers.Driver.no_such_attribute", "attribute"),
        ("schedulers.Driver", "is schedulers.Framework"),
        ("schedulers.Driver.run", "def(self)"),
        ("protocol.errors.TimedOut", "class() < protocol.errors.Broken"),
        ("protocol.messages.values.TaskState.RUNNING", "= 99"),
    ],
)
def test_broken_name_is_reported(path, recorded):
    assert find_break(path, recorded)


@pytest.mark.parametrize(
    ("new", "expected"),
    [
        ("def(a, b=1, c=2, *, d=3, e=4)", True),
        ("def(a, renamed=1, *, d=3, b=None)", True),
        ("def(a, renamed=1, *, d=3)", False),
        ("def(b=1, a=0, *, d=3)", False),
        ("def(a, b=2, *, d=3)", False),
        ("def(a, b, *, d=3)", False),
        ("def(a, *, b=1, d=3)", False),
        ("def(a, b=1, *, d=3, e)", False),
        ("def(a, b=1)", False),
        ("attribute", False),
    ],
)
def test_signature_may_only_grow(new, expected):
    assert is_compatible("def(a, b=1, *, d=3)", new) == expected
