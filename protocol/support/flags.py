"""Flags that several commands share. A daemon's flag overrides the setting of the same name."""

import inspect
import sys
from collections.abc import Callable
from typing import Annotated, Any, TypeAlias

import typer

Command: TypeAlias = Callable[..., None]

# An empty flag leaves the setting to the configuration file, so `show_default` names the default.
Credentials = Annotated[
    str,
    typer.Option(
        metavar="FILE",
        help="The credentials file. Each line holds a principal, its secret and optional roles.",
        show_default=False,
    ),
]
Principal = Annotated[
    str,
    typer.Option(
        metavar="NAME",
        help="The principal to authenticate as.",
        show_default="the first in the credentials file with the required role",
    ),
]
Insecure = Annotated[
    bool, typer.Option("--insecure", help="Disable authentication. For local testing only.")
]
Repair = Annotated[
    str,
    typer.Option(
        metavar="MODE",
        help="How to handle a damaged data file: `auto` quarantines it and restores the log "
        "from the other members; `refuse` exits with an error.",
        show_default="auto",
    ),
]
Metrics = Annotated[
    str,
    typer.Option(
        metavar="ADDRESS",
        help="The host:port on which to serve Prometheus metrics.",
        show_default="disabled",
    ),
]
LogFormat = Annotated[
    str,
    typer.Option(
        metavar="FORMAT", help="The format of log lines: console or json.", show_default="console"
    ),
]
ConfigFile = Annotated[
    str,
    typer.Option(
        metavar="FILE",
        help="A TOML file of settings. Flags and --set override its values.",
        show_default=False,
    ),
]
Settings = Annotated[
    list[str] | None,
    typer.Option(
        "--set",
        metavar="KEY=VALUE",
        help="Override any setting of the configuration file. Can be repeated.",
        show_default=False,
    ),
]
Yes = Annotated[bool, typer.Option("--yes", help="Do not prompt for confirmation.")]


def confirm(question: str, *, is_agreed: bool) -> None:
    """Prompt for confirmation of an irreversible action, unless `--yes` was given.

    Raises: Abort if the user declines; SystemExit, after printing an error, if stdin is not a
    terminal.
    """
    if is_agreed:
        return
    if not sys.stdin.isatty():
        sys.stderr.write(f"quorate: {question} stdin is not a terminal; pass --yes to confirm\n")
        raise SystemExit(2)
    typer.confirm(question, abort=True, err=True)


def with_option_group(gather: Callable[..., Any]) -> Callable[[Command], Command]:
    """Add the parameters of `gather` to a command as options; pass its result as first argument."""
    added = [
        each.replace(kind=inspect.Parameter.KEYWORD_ONLY)
        for each in inspect.signature(gather).parameters.values()
    ]

    def extend(command: Command) -> Command:
        own = list(inspect.signature(command).parameters.values())[1:]
        parameters = [each.replace(kind=inspect.Parameter.KEYWORD_ONLY) for each in own] + added

        def run(**given: Any) -> None:
            command(gather(**{each.name: given.pop(each.name) for each in added}), **given)

        run.__name__, run.__doc__ = command.__name__, command.__doc__
        run.__annotations__ = {each.name: each.annotation for each in parameters}
        run.__signature__ = inspect.Signature(parameters)  # type: ignore[attr-defined]
        return run

    return extend
