"""Flags that many commands share; those of daemons each say a setting of the same name."""

import inspect
import sys
from collections.abc import Callable
from typing import Annotated, Any, TypeAlias

import typer

Command: TypeAlias = Callable[..., None]

Credentials = Annotated[
    str, typer.Option(metavar="FILE", help="A principal, its secret and roles per line.")
]
Principal = Annotated[
    str,
    typer.Option(
        metavar="NAME", help="Whose secret it shows to others; the first that may, unless given."
    ),
]
Insecure = Annotated[bool, typer.Option("--insecure", help="Believe everybody; for trials.")]
Repair = Annotated[
    str,
    typer.Option(
        metavar="HOW",
        help="auto: set a damaged data file aside, for the others to fill anew; refuse.",
    ),
]
Metrics = Annotated[
    str,
    typer.Option(metavar="ADDRESS", help="host:port of the Prometheus page; none unless given."),
]
LogFormat = Annotated[
    str, typer.Option(metavar="FORMAT", help="console or json; console unless given.")
]
ConfigFile = Annotated[
    str, typer.Option(metavar="FILE", help="TOML of settings; flags go before it.")
]
Settings = Annotated[
    list[str] | None,
    typer.Option("--set", metavar="KEY=VALUE", help="Any setting of the file."),
]
Yes = Annotated[bool, typer.Option("--yes", help="Do not ask.")]


def confirm(question: str, *, is_agreed: bool) -> None:
    """Have whoever sits there agree to what nobody can take back, unless `--yes` was given.

    Raises: Abort for a no; SystemExit, after a line that says so, when nobody can be asked.
    """
    if is_agreed:
        return
    if not sys.stdin.isatty():
        sys.stderr.write(f"quorate: {question} nobody can be asked here; give --yes to agree\n")
        raise SystemExit(2)
    typer.confirm(question, abort=True, err=True)


def gathered_by(gather: Callable[..., Any]) -> Callable[[Command], Command]:
    """Have a command's first parameter made by `gather`, whose parameters become its options."""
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
