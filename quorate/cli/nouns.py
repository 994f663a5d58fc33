"""Build the `list` and `status` verbs, which every kind of object shares."""

import inspect
from typing import Annotated, Any, Literal

import typer

from quorate.cli.completion import complete_ids
from quorate.cli.options import (
    Credentials,
    Insecure,
    Masters,
    Output,
    on_cluster,
)
from quorate.cli.subjects import SUBJECTS
from quorate.cli.target import Target, find_target

# For each filter: its flags, the name of its value, and its help.
FILTERS = {
    "state": ("--state", "STATE", "Show only these states."),
    "framework": ("--framework", "FRAMEWORK", "Show only these frameworks."),
    "agent": ("--agent", "AGENT", "Show only these agents."),
    "role": ("--role", "ROLE", "Show only these roles."),
    "name": ("--name", "NAME", "Show only these names."),
    "label": ("-l --label", "KEY[=VALUE]", "Require these labels. KEY!=VALUE excludes a value."),
    "attribute": (
        "-l --attribute",
        "KEY[=VALUE]",
        "Require these attributes. KEY!=VALUE excludes a value.",
    ),
}
PANEL_FILTERS = "Filters (separate values with commas; * and ? are wildcards)"

ListOutput = Annotated[
    Literal["table", "wide", "json", "name"],
    typer.Option(
        "-o", "--output", help="Output format. `wide` adds columns, and `name` prints only IDs."
    ),
]
All = Annotated[
    bool, typer.Option("-a", "--all", help="Include tasks or frameworks that have ended.")
]


def noun_of(subject: str, text: str, **settings: Any) -> typer.Typer:
    """Return a command group with the verbs `list` and `status`. `text` is its help."""
    group = typer.Typer(help=text, no_args_is_help=True, **settings)
    _add_list(group, subject)
    _add_status(group, subject)
    return group


def group_of(subject: str, text: str) -> typer.Typer:
    """Return a group as `noun_of` does, which also lists the objects if it is given no verb."""
    group = noun_of(subject, text)

    @group.callback(invoke_without_command=True, no_args_is_help=False)
    def show(
        context: typer.Context,
        masters: Masters = "",
        credentials: Credentials = "",
        insecure: Insecure = False,
        output: ListOutput = "table",
    ) -> None:
        context.obj = (masters, credentials, insecure)
        if context.invoked_subcommand is None:
            from quorate.cli.commands.lists import show_list

            show_list(subject, find_target(masters, credentials, insecure), output)
        elif context.invoked_subcommand in ("list", "status") and output != "table":
            context.default_map = {context.invoked_subcommand: {"output": output}}

    return group


def _add_list(group: typer.Typer, subject: str) -> None:
    def list_objects(target: Target, output: str, **options: Any) -> None:
        from quorate.cli.commands.lists import show_list

        is_all = options.pop("all", False)
        filters = {name: values for name, values in options.items() if values}
        show_list(subject, target, output, is_all, filters)

    noun, options = SUBJECTS[subject]
    # Typer reads the options from the signature, and each kind of object has different filters.
    kind = inspect.Parameter.KEYWORD_ONLY
    parameters = [
        inspect.Parameter("target", kind),
        *(_list_option(name) for name in options.split()),
        inspect.Parameter("output", kind, default="table", annotation=ListOutput),
    ]
    list_objects.__signature__ = inspect.Signature(parameters)  # type: ignore[attr-defined]
    plural = "policies" if noun == "policy" else f"{noun}s"
    group.command("list", help=f"List {plural}.")(on_cluster(list_objects))


def _list_option(name: str) -> inspect.Parameter:
    kind = inspect.Parameter.KEYWORD_ONLY
    if name == "all":
        return inspect.Parameter(name, kind, default=False, annotation=All)
    flags, metavar, text = FILTERS[name]
    option = typer.Option(*flags.split(), metavar=metavar, help=text, rich_help_panel=PANEL_FILTERS)
    annotation = Annotated[list[str] | None, option]
    return inspect.Parameter(name, kind, default=None, annotation=annotation)


def _add_status(group: typer.Typer, subject: str) -> None:
    noun = SUBJECTS[subject][0]
    argument = typer.Argument(
        metavar=f"[{noun.split()[-1].upper()}]",
        help=f"ID or name of the {noun}.",
        show_default="list all",
        autocompletion=complete_ids(subject),
    )

    @group.command("status", help=f"Show the details of one {noun}.")
    @on_cluster
    def show_status(
        target: Target, name: Annotated[str, argument] = "", output: Output = "table"
    ) -> None:
        from quorate.cli.commands.lists import show_list
        from quorate.cli.commands.status import show_status

        if name:
            show_status(subject, target, name, output)
        else:
            show_list(subject, target, output)
