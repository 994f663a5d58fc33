"""Generate message classes and codecs from the Cap'n Proto schemas, or check that they are current.

Run as `python -m protocol.codegen.generate [--check]`.
"""

import argparse
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

from protocol.codecs import loader as schema
from protocol.codegen import emitter, reflection
from protocol.codegen.schema_comments import read_docstrings


@dataclass(frozen=True, slots=True)
class Target:
    """A schema and the modules that are generated from it."""

    schema: str
    messages: str
    codec: str
    roots: tuple[str, ...] = ()
    is_log: bool = False  # Stored data, for which an unknown enum member is an error.


def _wire(name: str, *roots: str) -> Target:
    return Target(
        f"protocol/{name}.capnp", f"protocol.messages.{name}", f"protocol.codecs.{name}", roots
    )


TARGETS = (
    _wire("values", "TaskDescription", "TaskStatus"),
    _wire("link"),
    _wire("agent", "AgentMessage"),
    _wire("framework", "FrameworkMessage"),
    _wire("executor", "ExecutorMessage"),
    _wire("operator", "OperatorMessage"),
    Target("rlog/rlog.capnp", "rlog.messages", "rlog.codec", ("RaftMessage",)),
    Target(
        "rlog/spaces.capnp",
        "rlog.kv.messages",
        "rlog.kv.codec",
        ("SpaceRequest", "SpaceAnswer"),
    ),
    Target(
        "rlog/standalone/events.capnp",
        "rlog.standalone.core.events",
        "rlog.standalone.codec",
        ("LogBatch",),
        is_log=True,
    ),
    Target("master/events.capnp", "master.core.events", "master.codec", ("Batch",), is_log=True),
    Target(
        "agent/checkpoint.capnp",
        "agent.core.events",
        "agent.codec",
        ("CheckpointBatch",),
        is_log=True,
    ),
)


def render_all() -> dict[Path, str]:
    """Return the text of every generated file by its path."""
    modules = {target.schema: emitter.Modules(target.messages, target.codec) for target in TARGETS}
    declarations = reflection.reflect(tuple(modules))
    files: dict[Path, str] = {}
    for target in TARGETS:
        renderer = emitter.Renderer(
            target.schema, declarations, modules, frozenset(target.roots), target.is_log
        )
        # Only wire messages are public, so stored events get no docstrings.
        schema_text = "" if target.is_log else (schema.ROOT / target.schema).read_text()
        files[_file_of(target.messages)] = renderer.messages(read_docstrings(schema_text))
        files[_file_of(target.codec)] = renderer.codec()
    return {path: _formatted(path, text) for path, text in files.items()}


def main() -> None:
    """Write the generated files. With --check, only fail if one is stale."""
    parser = argparse.ArgumentParser(
        prog="python -m protocol.codegen.generate", description=__doc__
    )
    parser.add_argument(
        "--check", action="store_true", help="Fail if a file is stale; write nothing."
    )
    is_check = parser.parse_args().check
    texts = render_all()
    stale = [path for path, text in texts.items() if not path.is_file() or path.read_text() != text]
    if is_check and stale:
        names = ", ".join(str(path.relative_to(schema.ROOT)) for path in stale)
        sys.exit(f"stale: {names}; run python -m protocol.codegen.generate")
    for path in stale:
        path.write_text(texts[path])


def _file_of(module: str) -> Path:
    return schema.ROOT / (module.replace(".", "/") + ".py")


def _formatted(path: Path, text: str) -> str:
    """Sort imports and format with ruff, so that generated files pass the project's lint."""
    sorted_imports = _ruff(path, text, "check", "--fix", "--select=I")
    return _ruff(path, sorted_imports, "format")


def _ruff(path: Path, text: str, *arguments: str) -> str:
    command = [sys.executable, "-m", "ruff", *arguments, "--quiet", "--stdin-filename", str(path)]
    result = subprocess.run(
        [*command, "-"], input=text, capture_output=True, text=True, check=False, cwd=schema.ROOT
    )
    if result.returncode:
        raise RuntimeError(f"{path} cannot be formatted: {result.stderr}")
    return result.stdout


if __name__ == "__main__":
    main()
