"""Describes commands, flags and entry points by running each program up to its argument parser.

The items of a command are `--flag`, `--option=` (takes a value), `--option=...` (repeatable),
`--option=CHOICE`, `--option=$VARIABLE`, `ARG1` (the first positional argument) and `required=NAME`.
"""

import contextlib
import io
import os
import pkgutil
import runpy
import sys
import warnings
from unittest import mock

import typer

# Each of these is a program of its own, which `quorate NAME` may execute in its own place.
DELEGATED = ("agent", "journal", "master", "rlog", "run", "state")


class Intercepted(BaseException):
    """Stops a program at a patched call and carries the value of interest."""


def intercept(owner, name, pick, function):
    """Run `function` until it calls `owner.name`, and return `pick` of that call's arguments."""

    def stop(*arguments, **keywords):
        raise Intercepted(pick(*arguments, **keywords))

    try:
        with mock.patch.object(owner, name, stop):
            function()
    except Intercepted as intercepted:
        return intercepted.args[0]
    return None


def load_programs(script):
    """Return the parser of `quorate` and of each program to which it delegates, by command."""
    root = _load_parser(pkgutil.resolve_name(script))
    programs = {"quorate": root}
    for name in DELEGATED:
        if module := _find_executed_module(root, name):
            programs[f"quorate {name}"] = _load_parser(lambda module=module: _run_module(module))
        else:
            programs[f"quorate {name}"] = root.commands[name]
    return programs


def _find_executed_module(root, name):
    """Return the module that `quorate NAME` executes, or None if it parses the flags itself."""
    with (
        mock.patch.object(sys, "argv", ["quorate", name, "--no-such-flag"]),
        mock.patch.dict(os.environ),
        contextlib.redirect_stderr(io.StringIO()),
        contextlib.suppress(SystemExit),
    ):
        argv = intercept(os, "execve", lambda _, argv, __: argv, root.main)
        return argv[argv.index("-m") + 1]
    return None


def describe_commands(programs):
    commands = {}
    for name, parser in programs.items():
        for command, items in _walk(name, parser):
            commands.setdefault(command, []).extend(items)
    return {command: list(dict.fromkeys(items)) for command, items in commands.items()}


def describe_entry_points(modules, programs):
    """Return, for each module, the command that it runs or how it ends without arguments."""
    trees = {name: _identify(parser) for name, parser in programs.items()}
    described = {}
    for module in modules:
        try:
            parser = _load_parser(lambda module=module: _run_module(module))
        except SystemExit as error:
            items = ["prints-usage" if "usage" in str(error.code).lower() else "fails"]
        except ImportError:
            continue
        else:
            names = [name for name in trees if parser and trees[name] == _identify(parser)]
            items = [f"runs={name.replace(' ', '-')}" for name in names] if parser else ["succeeds"]
        described[f"python -m {module}"] = items
    return described


def _identify(parser):
    return parser.help, list(_walk("", parser))


def _run_module(module):
    with (
        mock.patch.object(sys, "argv", [module]),
        contextlib.redirect_stdout(io.StringIO()),
        warnings.catch_warnings(),
    ):
        warnings.filterwarnings("ignore", ".* found in sys.modules", RuntimeWarning)
        runpy.run_module(module, run_name="__main__")


def _load_parser(main):
    app = intercept(typer.Typer, "__call__", lambda app, *_, **__: app, main)
    return typer.main.get_command(app) if app else None


def _walk(name, command):
    yield name, list(_describe_parameters(command))
    for child_name, child in getattr(command, "commands", {}).items():
        yield from _walk(f"{name} {child_name}", child)


def _describe_parameters(command):
    position = 0
    for parameter in command.params:
        if parameter.param_type_name == "argument":
            position += 1
            names = [f"ARG{position}"]
            yield names[0] + ("..." if parameter.nargs == -1 else "")
        else:
            names = [*parameter.opts, *parameter.secondary_opts]
            yield from (name if parameter.is_flag else f"{name}=" for name in names)
            yield from (f"{name}=..." for name in names if parameter.multiple)
        variables = parameter.envvar or []
        variables = [variables] if isinstance(variables, str) else variables
        values = [*getattr(parameter.type, "choices", ()), *(f"${each}" for each in variables)]
        for name in names:
            if name.startswith(("--", "ARG")):
                yield from (f"{name}={value}" for value in values)
        if parameter.required:
            yield f"required={'|'.join(names)}"
