"""Accept the Python 2 in which Aurora evaluated its files, as far as definitions use it."""

import ast
import functools
import re
import warnings
from typing import Any

DIVIDE, METHOD = "__classic_divide__", "__dictionary_method__"
_PRINT = re.compile(r"\bprint[ \t]+(?![(=])(.*?),?[ \t]*$")
_EXCEPT = re.compile(r"^(\s*except\s+(?:[\w.]+|\(.*\)))\s*,\s*(\w+\s*:)")
_OCTAL = re.compile(r"(?<![\w.'\"])0([0-7]+)\b")
_METHODS = {"iteritems": "items", "iterkeys": "keys", "itervalues": "values"}


def _divide(left: Any, right: Any) -> Any:
    return left // right if isinstance(left, int) and isinstance(right, int) else left / right


def _method(owner: Any, name: str) -> Any:
    """Return an attribute. The views of a dictionary become lists, which pystachio accepts."""
    if not isinstance(owner, dict):
        return getattr(owner, name)
    if name == "has_key":
        return owner.__contains__
    view = getattr(owner, _METHODS.get(name, name))
    return (lambda: iter(view())) if name in _METHODS else (lambda: list(view()))


NAMES: dict[str, Any] = {
    DIVIDE: _divide,
    METHOD: _method,
    "basestring": str,
    "unicode": str,
    "long": int,
    "reduce": functools.reduce,
    "xrange": range,
    "range": lambda *arguments: list(range(*arguments)),
    "map": lambda *arguments: list(map(*arguments)),
    "filter": lambda *arguments: list(filter(*arguments)),
    "zip": lambda *arguments: list(zip(*arguments, strict=False)),
}


def parse(text: str, path: str) -> ast.Module:
    """Parse a file, and translate its Python 2. Line numbers are kept. Raises: SyntaxError."""
    lines = text.split("\n")
    while True:
        try:
            with warnings.catch_warnings():
                warnings.simplefilter("ignore")  # Shell commands often have escapes such as \$.
                tree = ast.parse("\n".join(lines), path)
            break
        except SyntaxError as error:
            index = min((error.lineno or 1), len(lines)) - 1
            line = _EXCEPT.sub(r"\1 as \2", _PRINT.sub(r"print(\1)", lines[index]))
            line = _OCTAL.sub(r"0o\1", line) if "leading zeros" in error.msg else line
            if line == lines[index]:
                raise
            lines[index] = line
    divides_exactly = any(
        isinstance(each, ast.ImportFrom) and any(name.name == "division" for name in each.names)
        for each in tree.body
    )
    translated: ast.Module = _Translator(divides_exactly=divides_exactly).visit(tree)
    return translated


class _Translator(ast.NodeTransformer):
    def __init__(self, *, divides_exactly: bool) -> None:
        self._divides_exactly = divides_exactly

    def visit_BinOp(self, node: ast.BinOp) -> ast.expr:
        self.generic_visit(node)
        if not isinstance(node.op, ast.Div) or self._divides_exactly:
            return node
        return call(DIVIDE, node, node.left, node.right)

    def visit_Call(self, node: ast.Call) -> ast.expr:
        self.generic_visit(node)
        method = node.func
        names = (*_METHODS, *_METHODS.values(), "has_key")
        if isinstance(method, ast.Attribute) and method.attr in names:
            node.func = call(METHOD, method, method.value, ast.Constant(method.attr))
        return node


def call(name: str, place: ast.expr, *arguments: ast.expr) -> ast.expr:
    """Return a call of a global function at the position of another node."""
    return ast.copy_location(ast.Call(ast.Name(name, ast.Load()), list(arguments), []), place)
