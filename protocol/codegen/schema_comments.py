"""Turn the comments of a Cap'n Proto schema into docstrings for the generated classes.

A comment belongs to the line that it ends, or to the line directly below it. On the first line of
a struct or enum it is the summary; on a later line it describes that line's fields. The comments
are read from the text because a schema line may declare several fields.
"""

import re
import textwrap
from collections.abc import Iterator

from protocol.codegen.reflection import snake

WIDTH = 96  # The line length of 100, less the indentation of a class body.

_DECLARATION = re.compile(r"(?:struct|enum) (\w+)")
_FIELD = re.compile(r"(\w+) @\d+")
_QUOTED_FIELD = re.compile(r"`[a-z]\w*`")


def read_docstrings(schema_text: str) -> dict[str, str]:
    """Return the indented docstring literal of each commented struct and enum, by name."""
    summaries: dict[str, str] = {}
    notes: dict[str, list[str]] = {}
    name = ""
    for code, comment in _commented_lines(schema_text):
        if declaration := _DECLARATION.match(code):
            name = declaration[1]
            summaries[name], notes[name] = comment, []
        elif comment and (fields := _FIELD.findall(code)):
            # On a line with several fields, the comment itself names the ones that it describes.
            notes[name].append(f"`{fields[0]}`: {comment}" if len(fields) == 1 else comment)
    return {
        name: _format(summary or f"The {name} message.", notes[name])
        for name, summary in summaries.items()
        if summary or notes[name]
    }


def _commented_lines(schema_text: str) -> Iterator[tuple[str, str]]:
    """Yield each line of code with its comment, which may be empty."""
    pending: list[str] = []
    for line in schema_text.splitlines():
        code, sign, comment = (part.strip() for part in line.partition("#"))
        if sign:
            pending.append(comment)
        if code:
            yield code, " ".join(pending)
        if code or not sign:
            pending = []


def _format(summary: str, notes: list[str]) -> str:
    lines = _wrap(f'"""{_to_python(summary)}', "")
    if not notes and len(lines) == 1 and len(lines[0]) + 3 <= WIDTH and lines[0][-1] != '"':
        return f'    {lines[0]}"""'
    if notes:
        lines.append("")
    for note in notes:
        lines += _wrap(f"- {_to_python(note)}", "  ")
    return textwrap.indent("\n".join([*lines, '"""']), "    ")


def _to_python(comment: str) -> str:
    """Convert quoted field names to snake_case and escape the text for a string literal."""
    renamed = _QUOTED_FIELD.sub(lambda found: snake(found[0]), comment)
    return renamed.replace("\\", "\\\\").replace('"""', '\\"\\"\\"')


def _wrap(text: str, indent: str) -> list[str]:
    return textwrap.wrap(text, WIDTH, subsequent_indent=indent, break_on_hyphens=False)
