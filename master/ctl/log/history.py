"""`quorate events` and `quorate replay`: how the cluster came to be as it is."""

from typing import Annotated

import typer

from quorate.cli.options import FindTarget, Output, may_ask_cluster, on_cluster
from quorate.cli.target import Target

app = typer.Typer()


@app.command("events")
@on_cluster
def show_events(
    target: Target,
    *,
    first: Annotated[str, typer.Option("--from", metavar="INDEX|TIME", help="Begin there.")] = "",
    last: Annotated[str, typer.Option("--to", metavar="INDEX|TIME", help="End there.")] = "",
    count: Annotated[
        int,
        typer.Option("-n", "--last", metavar="N", help="The last so many, without --from.", min=1),
    ] = 50,
    follow: Annotated[bool, typer.Option("-f", "--follow", help="And those to come.")] = False,
    only: Annotated[
        list[str] | None,
        typer.Option(metavar="EVENT", help="Those whose names begin so: task, agent, …."),
    ] = None,
    about: Annotated[
        list[str] | None,
        typer.Option(metavar="ID", help="Those with this task, framework, agent, role, …"),
    ] = None,
    snapshot: Annotated[
        bool, typer.Option("--snapshot", help="Begin with the state where events are gone.")
    ] = False,
    output: Output = "table",
) -> None:
    """Print what was decided, event by event, from the masters' log."""
    from quorate.cli.commands.log.events import Choice, show_events

    choice = Choice(
        first, last, count, tuple(only or ()), tuple(about or ()), follow, snapshot, output
    )
    show_events(target, choice)


@app.command("replay")
@may_ask_cluster
def replay(
    find: FindTarget,
    until: Annotated[
        str, typer.Option(metavar="INDEX|TIME", help="Stop after this entry, or this time.")
    ] = "",
    data_dir: Annotated[
        str, typer.Option(metavar="DIR", help="Of a master, up or down, instead of asking one.")
    ] = "",
    backup: Annotated[
        str, typer.Option(metavar="FILE", help="Made by `quorate log backup`, likewise.")
    ] = "",
    output: Output = "table",
) -> None:
    """Rebuild the cluster's state as it was at a point of the log, and show it."""
    from quorate.cli.commands.log import sources
    from quorate.cli.commands.log.replay import open_masters_log, replay
    from quorate.cli.target import MisuseError

    if data_dir and backup:
        raise MisuseError("--data-dir and --backup: give one of both")
    if data_dir:
        with open_masters_log(data_dir) as archive:
            replay(sources.past_of_archive(archive), until, 0, output)
    elif backup:
        replay(sources.past_of_backup(backup), until, 0, output)
    else:
        replay(sources.past_of_cluster(find()), until, 0, output)
