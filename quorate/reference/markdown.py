"""Markdown tables, and the source comments that fill them."""

import ast
import inspect
import re
from collections.abc import Iterable, Sequence
from functools import cache
from typing import Any

NOTE = re.compile(r"^ *- `(\w+)`: (.*(?:\n {6}.*)*)\n?", re.MULTILINE)  # describes one field


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a table, or nothing if there are no rows."""
    lines = [" | ".join(prose(" ".join(c.split())).replace("|", r"\|") for c in r) for r in rows]
    if not lines:
        return ""
    return "\n".join(
        f"| {line} |" for line in (" | ".join(header), " | ".join(["---"] * len(header)), *lines)
    )


def prose(text: str) -> str:
    """Escape angle brackets outside code spans, which Markdown would read as HTML."""
    return re.sub(r"(`[^`]*`)|<", lambda found: found[1] or "&lt;", text)


def field_comments(kind: type) -> dict[str, str]:
    """Return the comment beside or above each field of a class and of its base classes."""
    comments: dict[str, str] = {}
    for each in reversed(kind.__mro__):
        if each.__module__.partition(".")[0] in ("builtins", "enum", "msgspec", "typing"):
            continue
        # A generated class lists the comments of its schema in its docstring.
        comments |= {
            name: " ".join(text.split()) for name, text in NOTE.findall(each.__doc__ or "")
        }
        lines, classes = _parse(inspect.getmodule(each))
        for node in classes[each.__name__].body:
            match node:
                case ast.AnnAssign(target=ast.Name(name)) | ast.Assign(targets=[ast.Name(name)]):
                    comments[name] = _comment_of(node, lines) or comments.get(name.lower(), "")
    return comments


@cache
def _parse(module: Any) -> tuple[list[str], dict[str, ast.ClassDef]]:
    source = inspect.getsource(module)
    classes = {node.name: node for node in ast.parse(source).body if isinstance(node, ast.ClassDef)}
    return source.splitlines(), classes


def _comment_of(node: ast.stmt, lines: list[str]) -> str:
    parts = [lines[(node.end_lineno or node.lineno) - 1].partition("  # ")[2]]
    above = node.lineno - 2
    while lines[above].lstrip().startswith("#"):
        parts.insert(0, lines[above].lstrip(" #"))
        above -= 1
    return " ".join(part for part in parts if part and not part.startswith("noqa"))
