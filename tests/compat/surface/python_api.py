"""Describes Python names: signatures, members, and the types to which they refer.

A description is one of `value`, `attribute`, `= 3` (an enum member), `is OTHER.NAME` (a re-export),
`def(a, b=1)`, `async def(...)` and `class(...)`; an exception class adds `< BASE`. A default that
is not a literal appears as `...`.
"""

import ast
import contextlib
import dataclasses
import enum
import functools
import importlib
import inspect
import re
import sys
import typing

from .sources import PACKAGES, find_files, module_name

PROTOCOL_METHODS = {
    f"__{name}__"
    for name in "add aenter aexit aiter anext bool call contains enter exit iter len sub".split()  # noqa: SIM905
}


def describe_api(roots):
    """Return the description of each public name, by its dotted path."""
    lines = {}
    pending = list(_root_names(roots))
    while pending:
        module, name = pending.pop()
        path = f"{module}.{name}"
        if path in lines or module in roots.get("internal", ()):
            continue
        follow = module not in roots["not_followed"]
        value = getattr(importlib.import_module(module), name)
        if not _is_ours(value):
            lines[path] = "value"
            referred = _types_in(value)
        elif not follow and dataclasses.is_dataclass(value):
            lines[path] = "value"
        elif path != _path(value):
            lines[path] = f"is {_path(value)}"
            referred = [value]
        else:
            lines[path] = describe(value)
            members = describe_members(value) if inspect.isclass(value) else {}
            for member, text in members.items():
                if not _is_marked_internal(getattr(value, member, None)):
                    lines[f"{path}.{member}"] = text
            referred = _referred_types(value)
        if follow:
            pending += [(each.__module__, each.__name__) for each in referred]
    return lines


def describe(value):
    if inspect.isclass(value):
        if issubclass(value, enum.Enum) or getattr(value, "_is_protocol", False):
            return "value"
        if dataclasses.is_dataclass(value):
            # A `@record` class compiles its real constructor when it is first called.
            with contextlib.suppress(TypeError):
                value()
        has_signature = inspect.isfunction(value.__init__) or inspect.isfunction(value.__new__)
        text = f"class{_format_signature(value)}" if has_signature else "class()"
        if issubclass(value, BaseException):
            text += f" < {_path(value.__base__)}"
        return text
    if inspect.isroutine(value):
        prefix = "async " if inspect.iscoroutinefunction(value) else ""
        return f"{prefix}def{_format_signature(value)}"
    return "value"


def describe_members(cls):
    """Return the public methods, attributes and enum members of a class, inherited ones too."""
    if issubclass(cls, enum.Enum):
        return {name: f"= {member.value!r}" for name, member in cls.__members__.items()}
    members = {}
    for base in reversed(_own_bases(cls)):
        names = [*_instance_attributes(base), *inspect.get_annotations(base), *vars(base)]
        for name in filter(_is_public, names):
            value = getattr(cls, name, None)
            is_method = inspect.isfunction(value) or inspect.ismethod(value)
            members[name] = describe(value) if is_method else "attribute"
    return members


def _root_names(roots):
    for module_path, names in roots["documented"].items():
        if names == ["*"]:
            names = [
                name
                for name, value in vars(importlib.import_module(module_path)).items()
                if _is_public(name) and _is_ours(value) and value.__module__ == module_path
            ]
        yield from ((module_path, name) for name in names)
    for path in find_files("*.py"):
        if re.search(r"^__all__\b", path.read_text(), re.MULTILINE):
            module = importlib.import_module(module_name(path))
            yield from ((module.__name__, name) for name in module.__all__)


def _is_public(name):
    return not name.startswith("_") or name in PROTOCOL_METHODS


def _is_marked_internal(member):
    return (member.__doc__ or "").startswith("Internal:")


def _is_ours(value):
    is_definition = inspect.isclass(value) or inspect.isfunction(value)
    return is_definition and value.__module__.partition(".")[0] in PACKAGES


def _path(value):
    return f"{value.__module__}.{value.__name__}"


def _own_bases(cls):
    return [base for base in cls.__mro__ if _is_ours(base)]


def _format_signature(function):
    parameters = [
        each.replace(annotation=each.empty, default=_format_default(each))
        for each in inspect.signature(function).parameters.values()
    ]
    return str(inspect.Signature(parameters))


class _Text(str):
    """Text that appears in a signature without quotes."""

    __repr__ = str.__str__


def _format_default(parameter):
    default = parameter.default
    if default is parameter.empty:
        return default
    text = repr(default.value if isinstance(default, enum.Enum) else default)
    try:
        ast.literal_eval(text)
    except (SyntaxError, ValueError):
        text = "..."
    return _Text(text)


@functools.cache
def _parse_module(name):
    return ast.parse(inspect.getsource(sys.modules[name]))


def _definition(value):
    body = _parse_module(value.__module__).body
    return next(node for node in body if getattr(node, "name", None) == value.__name__)


def _instance_attributes(cls):
    """Return the statements that assign each `self.NAME` in a class, by name."""
    found = {}
    for node in ast.walk(_definition(cls)):
        if isinstance(node, ast.Assign | ast.AnnAssign):
            for target in getattr(node, "targets", None) or [node.target]:
                for each in getattr(target, "elts", [target]):
                    if isinstance(each, ast.Attribute) and getattr(each.value, "id", "") == "self":
                        found.setdefault(each.attr, []).append(node)
    return found


def _referred_types(value):
    """Return the argument, result, attribute and exception types of a function or class."""
    found = []
    for owner in _own_bases(value) if inspect.isclass(value) else [value]:
        if inspect.isclass(owner) and issubclass(owner, BaseException):
            found.append(owner)
        namespace = _namespace(owner.__module__)
        for text in _type_expressions(owner):
            for name in re.findall(r"[A-Za-z_][\w.]*", text):
                first, *rest = name.rstrip(".").split(".")
                target = namespace.get(first)
                for part in rest:
                    target = getattr(target, part, None)
                found += _types_in(target)
    return [each for each in found if _is_public(each.__name__)]


def _type_expressions(owner):
    definition = _definition(owner)
    nodes = [definition]
    if inspect.isclass(owner):
        nodes = definition.body
        for name, assignments in _instance_attributes(owner).items():
            for node in assignments if _is_public(name) else ():
                if isinstance(node, ast.AnnAssign):
                    yield ast.unparse(node.annotation)
                elif isinstance(node.value, ast.Call):
                    yield ast.unparse(node.value.func)
    for node in nodes:
        if isinstance(node, ast.AnnAssign) and _is_public(node.target.id):
            yield ast.unparse(node.annotation)
        is_function = isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
        if is_function and (ast.get_docstring(node) or "").startswith("Internal:"):
            continue
        if is_function and (_is_public(node.name) or node.name == "__init__"):
            arguments = [each for each in ast.walk(node.args) if isinstance(each, ast.arg)]
            annotations = [node.returns, *(each.annotation for each in arguments)]
            yield from (ast.unparse(each) for each in annotations if each)
            yield (ast.get_docstring(node) or "").partition("Raises:")[2]


@functools.cache
def _namespace(module_path):
    """Return a module's globals, with the names that it imports only for type checking."""
    namespace = dict(vars(sys.modules[module_path]))
    for node in _parse_module(module_path).body:
        if isinstance(node, ast.If) and "TYPE_CHECKING" in ast.unparse(node.test):
            exec(compile(ast.Module(node.body, []), module_path, "exec"), namespace)
    return namespace


def _types_in(annotation):
    if isinstance(annotation, list):
        return [found for each in annotation for found in _types_in(each)]
    if inspect.isclass(annotation) and _is_ours(annotation):
        return [annotation]
    return _types_in(list(typing.get_args(annotation))) if typing.get_args(annotation) else []
