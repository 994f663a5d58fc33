"""The root of the command tree, which loads the commands of `registry.py` on demand."""

import copy
import pkgutil
from collections.abc import Iterator, Mapping
from functools import cache
from typing import Annotated, Any

import typer
from typer.completion import completion_init  # type: ignore[attr-defined]
from typer.core import TyperCommand, TyperGroup

from quorate.cli.dispatch import DEV_CLIENTS, default_to_dev_cluster, exec_daemon, starts_daemon
from quorate.cli.registry import ALIAS_APPLICATIONS, ALIASES, COMMANDS

# The verbs of Docker and kubectl. A noun's own verb of the same name takes precedence.
VERB_SYNONYMS = {"ls": "list", "rm": "remove", "describe": "status", "inspect": "status"}


@cache
def load_command(name: str, verb: str = "") -> Any:
    """Import and build a top-level command or alias. Raises: KeyError for an unknown name.

    If the command has the given verb, its other verbs are omitted, since each is slow to build.
    """
    if name in COMMANDS:
        command = _build(COMMANDS[name].application, verb)
    elif name in ALIAS_APPLICATIONS:
        command = _build(ALIAS_APPLICATIONS[name], verb)
    else:
        noun, verb = ALIASES[name].split()
        command = _build(COMMANDS[noun].application, verb).commands[verb]
    command.name, command.hidden = name, name in ALIASES
    return command


def _build(application: str, verb: str) -> Any:
    app = copy.copy(pkgutil.resolve_name(application))
    app._add_completion = False  # `quorate completion` covers every command.
    selected = [each for each in app.registered_commands if each.name == verb]
    if selected and len(app.registered_commands) > 1:
        app.registered_commands = selected
        return typer.main.get_group(app)
    return typer.main.get_command(app)


class LazyCommands(Mapping[str, Any]):
    """The top-level commands by name. Listing the names imports nothing."""

    def __getitem__(self, name: str) -> Any:
        return load_command(name)

    def __iter__(self) -> Iterator[str]:
        return iter([*COMMANDS, *ALIASES])

    def __len__(self) -> int:
        return len(COMMANDS) + len(ALIASES)

    def get(self, name: str, default: Any = None) -> Any:
        """Return the command. A KeyError from its module is not mistaken for an unknown name."""
        return load_command(name) if name in COMMANDS or name in ALIASES else default


class RootGroup(TyperGroup):
    """Resolves one top-level command, and describes the others from the registry alone."""

    def __init__(self, **attributes: Any) -> None:
        super().__init__(**attributes)
        self.commands = LazyCommands()  # type: ignore[assignment]

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        if args[0] == "help" and not ctx.resilient_parsing:
            if not args[1:]:
                typer.echo(ctx.get_help())
                ctx.exit()
            args = [*args[1:3], "--help"]
        name, *arguments = args
        if ctx.resilient_parsing or not (name in COMMANDS or name in ALIASES):
            return super().resolve_command(ctx, args)  # Completion must not start anything.
        if starts_daemon(name, arguments):
            exec_daemon(name, arguments)
        command = load_command(name, *arguments[:1])
        verbs = getattr(command, "commands", {})
        if arguments and arguments[0] not in verbs and VERB_SYNONYMS.get(arguments[0]) in verbs:
            arguments[0] = VERB_SYNONYMS[arguments[0]]
        if name in DEV_CLIENTS:
            default_to_dev_cluster(command, arguments)
        return name, command, arguments

    def format_help(self, ctx: Any, formatter: Any) -> None:
        self._outline(with_aliases=False).format_help(ctx, formatter)

    def shell_complete(self, ctx: Any, incomplete: str) -> Any:
        outline = self._outline(with_aliases=bool(incomplete))
        return outline.shell_complete(outline.context_class(outline, ctx), incomplete)

    def _outline(self, *, with_aliases: bool) -> TyperGroup:
        """Return a copy of this group whose commands have only a name and a summary."""
        commands = [
            TyperCommand(name, help=entry.summary, rich_help_panel=entry.panel)
            for name, entry in COMMANDS.items()
        ]
        if with_aliases:
            commands += [TyperCommand(name, help=f"Same as {to}.") for name, to in ALIASES.items()]
        return TyperGroup(commands=commands, params=self.params, help=self.help, epilog=self.epilog)


completion_init()
app = typer.Typer(
    name="quorate",
    cls=RootGroup,
    epilog="Commands have the form `quorate NOUN VERB`, such as `quorate task list`. "
    f"Short forms: {', '.join(ALIASES)}.",
    no_args_is_help=True,
    add_completion=False,
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": ["-h", "--help"]},
)


def _print_version(is_given: bool, context: typer.Context) -> None:
    if is_given and not context.resilient_parsing:
        from quorate.cli.commands.shell import print_version

        print_version()
        raise typer.Exit


@app.callback()
def root(
    _version: Annotated[
        bool,
        typer.Option(
            "-V", "--version", is_eager=True, callback=_print_version, help="Print the version."
        ),
    ] = False,
) -> None:
    """Operate Quorate, a cluster manager with resource offers, a replicated log and containers."""
