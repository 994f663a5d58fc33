"""Run an `.aurora` file, and record the line on which each field got its value."""

import ast
import contextlib
import os
import re
import sys
import traceback
from collections.abc import Iterator
from types import ModuleType
from typing import Any, NamedTuple

import pystachio
from pystachio.composite import Structural

from protocol.parsing.text_files import FileError, expand_home, read_text
from schedulers.aurora.dsl import helpers, python2, schema

RECORD = "__record_origin__"
# Files may import the schema by these names.
MODULES = ("apache.aurora.config.schema.base", "apache.thermos.config.schema")
_UNKNOWN_FIELD = re.compile(r"Unknown schema attribute (\w+)")


class Origin(NamedTuple):
    """A line of a file. The line is 0 if it is not known."""

    path: str
    line: int = 0


class ConfigError(Exception):
    """A file is not valid. The message names the file, the line and the field."""

    def __init__(self, origin: Origin, problem: str) -> None:
        super().__init__(f"{origin.path}{f' line {origin.line}' if origin.line else ''}: {problem}")


class Evaluation:
    """The result of running a file and the files that it includes."""

    def __init__(self, path: str) -> None:
        """Raises: ConfigError."""
        public = {
            name: value
            for module in (pystachio, schema)
            for name, value in vars(module).items()
            if not name.startswith("_") and not isinstance(value, ModuleType)
        } | helpers.NAMES
        own = {"__name__": "aurora_config", "include": self._include, RECORD: self._record}
        self.names: dict[str, Any] = public | python2.NAMES | own
        self.assignments: dict[str, Origin] = {}  # of the global names
        self._origins: dict[
            int, tuple[Any, Origin]
        ] = {}  # It keeps the objects, so ids are unique.
        self._stack: list[str] = []
        self._keywords: dict[str, list[ast.keyword]] = {}  # by file
        try:
            # Standard output is reserved for the command's own result.
            with contextlib.redirect_stdout(sys.stderr), _importable(public):
                self._run(expand_home(path))
        except (Exception, SystemExit) as error:
            raise self._explain(error, path) from None

    def origin_of(self, value: Any) -> Origin | None:
        """Return the line that made a struct or set a field to this value."""
        return self._origins.get(id(value), (None, None))[1]

    def _include(self, path: str) -> None:
        path = os.path.normpath(os.path.join(os.path.dirname(self._stack[-1]), path))
        if os.path.realpath(path) in map(os.path.realpath, self._stack):
            raise FileError(f"{path} includes itself")
        self._run(path)

    def _run(self, path: str) -> None:
        tree = python2.parse(read_text(path), path)
        self._keywords[path] = [each for each in ast.walk(tree) if isinstance(each, ast.keyword)]
        for node in ast.walk(tree):
            if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
                self.assignments[node.id] = Origin(path, node.lineno)
        tree = ast.fix_missing_locations(_Recorder(path).visit(tree))
        self._stack.append(path)
        self.names["__file__"] = path
        exec(compile(tree, path, "exec", dont_inherit=True), self.names)  # noqa: S102 - a user's own file
        self._stack.pop()
        self.names["__file__"] = self._stack[-1] if self._stack else path

    def _record(
        self, result: Any, path: str, line: int, fields: tuple[tuple[str, int], ...]
    ) -> Any:
        """Note the lines of a call's result. Copies of a struct share the objects of its fields."""
        if isinstance(result, Structural):
            self._origins.setdefault(id(result), (result, Origin(path, line)))
            for name, field_line in fields:
                if (value := result._schema_data.get(name)) is not None:
                    self._origins.setdefault(id(value), (value, Origin(path, field_line)))
        return result

    def _explain(self, error: BaseException, path: str) -> ConfigError:
        if isinstance(error, SyntaxError) and error.filename:
            return ConfigError(Origin(error.filename, error.lineno or 0), error.msg)
        frames = [
            f for f in traceback.extract_tb(error.__traceback__) if f.filename in self._keywords
        ]
        if not frames:
            return ConfigError(Origin(path), str(error).removeprefix(f"{expand_home(path)}: "))
        frame, text = frames[-1], str(error)
        origin = Origin(frame.filename, frame.lineno or 0)
        lines = range(origin.line, (frame.end_lineno or origin.line) + 1)
        keywords = [each for each in self._keywords[origin.path] if each.lineno in lines]
        name, struct = _failed_field(error)
        if name:
            line = min((each.lineno for each in keywords if each.arg == name), default=origin.line)
            if _UNKNOWN_FIELD.fullmatch(text):
                fields = ", ".join(sorted(struct.TYPEMAP))
                text = f"{type(struct).__name__} has no such field; its fields are {fields}"
            else:
                kind = struct.TYPEMAP[name].klazz.__name__
                text = f"expected a value of the type {kind} ({text[:200]})"
            return ConfigError(Origin(origin.path, line), f"{name}: {text}")
        is_plain = isinstance(error, FileError)
        return ConfigError(origin, text if is_plain else f"{type(error).__name__}: {text}")


def _failed_field(error: BaseException) -> tuple[str, Any]:
    """Return the field that pystachio refused to set and its struct, or "" and None."""
    for frame, _ in reversed(list(traceback.walk_tb(error.__traceback__))):
        if frame.f_code.co_name == "_process_schema_attribute":
            return frame.f_locals["attr"], frame.f_locals["self"]
    return "", None


class _Recorder(ast.NodeTransformer):
    """Passes the result of each call to `Evaluation._record`, with the lines of its keywords."""

    def __init__(self, path: str) -> None:
        self._path = path

    def visit_Call(self, node: ast.Call) -> ast.expr:
        self.generic_visit(node)
        fields: Any = tuple((each.arg, each.lineno) for each in node.keywords if each.arg)
        constants = map(ast.Constant, (self._path, node.lineno, fields))
        return python2.call(RECORD, node, node, *constants)


@contextlib.contextmanager
def _importable(names: dict[str, Any]) -> Iterator[None]:
    """Provide the schema under the names of Aurora's modules."""
    paths = [each.split(".") for each in MODULES]
    wanted = {".".join(parts[: end + 1]) for parts in paths for end in range(len(parts))}
    added = {name: ModuleType(name) for name in wanted if name not in sys.modules}
    for module in added.values():
        vars(module).update(names)
    sys.modules.update(added)
    try:
        yield
    finally:
        for name in added:
            del sys.modules[name]
