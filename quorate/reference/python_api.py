"""The reference page of the names that `quorate` exports."""

import ast
import dataclasses
import inspect
import re
import textwrap
from collections.abc import Iterator
from enum import Enum
from typing import Any

import msgspec

import quorate
from quorate.reference.markdown import NOTE, field_comments, prose, table

OWN_PACKAGES = ("protocol", "quorate", "rlog", "schedulers")
HIDDEN = ("Alias", "Deprecated alias", "Internal:")  # the starts of docstrings to leave out


def render() -> Iterator[str]:
    """Yield the blocks of the page."""
    yield "# Python API"
    yield (
        "Import every name on this page from `quorate`. The modules in the headings are public\n"
        "too. Other modules are internal."
    )
    for module, names in quorate.EXPORTS.items():
        yield f"## `{module}`"
        for name in names.split():
            value = getattr(quorate, name)
            yield f"### `{name}`"
            yield from _class(value) if inspect.isclass(value) else _function(value)


def _class(kind: type) -> Iterator[str]:
    own = [each for each in kind.__mro__ if each.__module__.startswith(OWN_PACKAGES)]
    if not own:
        yield f"The class `{kind.__module__}.{kind.__name__}`."
    if issubclass(kind, Exception):
        yield f"Subclass of `{kind.__mro__[1].__name__}`."
    for each in own[:1] if issubclass(kind, Exception | msgspec.Struct) else own:
        if each.__doc__ and not each.__doc__.startswith(f"{each.__name__}("):
            is_tabled = issubclass(kind, Enum) or dataclasses.is_dataclass(kind)
            yield prose(
                inspect.cleandoc(NOTE.sub("", each.__doc__) if is_tabled else each.__doc__)
            ).strip()
    if issubclass(kind, Enum):
        comments = field_comments(kind)
        yield table(("Member", "Meaning"), ((f"`{m.name}`", comments[m.name]) for m in kind))
    elif dataclasses.is_dataclass(kind) or issubclass(kind, msgspec.Struct):
        yield table(("Field", "Type", "Description"), _fields(kind))
    members = {name: value for each in reversed(own) for name, value in vars(each).items()}
    for name, member in members.items():
        function = getattr(member, "fget", None) or getattr(member, "__func__", member)
        if not inspect.isfunction(function) or not function.__doc__:
            continue
        is_public = not name.startswith("_") or name == "__init__"
        is_alias = function.__name__ != name or function.__doc__.startswith(HIDDEN)
        if is_public and not is_alias:
            yield from _function(function, kind.__name__, is_property=isinstance(member, property))


def _fields(kind: Any) -> Iterator[tuple[str, str, str]]:
    comments = field_comments(kind)
    is_struct = issubclass(kind, msgspec.Struct)
    for field in msgspec.structs.fields(kind) if is_struct else dataclasses.fields(kind):
        if not field.name.startswith("_"):
            text = (
                field.type if isinstance(field.type, str) else inspect.formatannotation(field.type)
            )
            yield (
                f"`{field.name}`",
                f"`{re.sub(r'(?:[a-z_]+[.])+', '', text)}`",
                comments[field.name],
            )


def _function(function: Any, owner: str = "", *, is_property: bool = False) -> Iterator[str]:
    source = textwrap.dedent(inspect.getsource(function))
    node = ast.parse(source).body[0]
    assert isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
    lines, parameters = source.splitlines(), node.args
    keywords = [
        (parameter, default)
        for parameter, default in zip(parameters.kwonlyargs, parameters.kw_defaults, strict=True)
        if "alias" not in lines[parameter.lineno - 1].lower()
    ]
    parameters.kwonlyargs = [parameter for parameter, _ in keywords]
    parameters.kw_defaults = [default for _, default in keywords]
    listed = re.sub(r"^(self|cls)(, /)?(, )?", "", ast.unparse(parameters))
    name = f"{owner}.{node.name}".removeprefix(".").removesuffix(".__init__")
    signature = name if is_property else f"{name}({listed})"
    if node.returns and node.name != "__init__":
        signature += f" -> {ast.unparse(node.returns)}"
    prefix = "async " if isinstance(node, ast.AsyncFunctionDef) else ""
    yield f"```python\n{textwrap.fill(prefix + signature, 110, subsequent_indent='    ')}\n```"
    yield prose(inspect.getdoc(function) or "")
