"""`quorate log`: the masters' log from outside, for operators."""

from typing import Annotated

import typer

from quorate.cli.commands.log.recover import recover_log
from quorate.cli.options import FindTarget, Output, may_ask_cluster, on_cluster
from quorate.cli.target import Target

app = typer.Typer(
    help="Look at the masters' log, prove it, copy it, bring it back.",
    no_args_is_help=True,
    context_settings={"help_option_names": ["-h", "--help"]},
)
app.command("recover")(recover_log)

DataDir = Annotated[
    str, typer.Option("--data-dir", metavar="DIR", help="A master's data directory.")
]


@app.command("status")
@on_cluster
def show_status(
    target: Target,
    output: Output = "table",
) -> None:
    """Show how each replica is: role, term, entries, lag, disk."""
    from quorate.cli.commands.log.status import show_status

    show_status(target, output)


@app.command("verify")
def verify(data_dir: DataDir) -> None:
    """Read all of a data directory and say what is damaged; its master may run meanwhile."""
    from quorate.cli.commands.log.verify_export import verify

    verify(data_dir)


@app.command("export")
def export(
    data_dir: DataDir,
    first: Annotated[int, typer.Option("--from", metavar="INDEX", help="First entry.", min=1)] = 1,
    last: Annotated[int, typer.Option("--to", metavar="INDEX", help="Last entry.", min=0)] = 0,
    output: Annotated[
        str, typer.Option("-o", "--output", metavar="FILE", help="Instead of stdout.")
    ] = "-",
    state: Annotated[
        bool, typer.Option("--state", help="With the state that the snapshot holds.")
    ] = False,
) -> None:
    """Print every event as a line of JSON."""
    from quorate.cli.commands.log.verify_export import export

    export(data_dir, first, last, output, is_with_state=state)


@app.command("replay")
def replay(
    data_dir: DataDir,
    until: Annotated[
        str, typer.Option(metavar="INDEX|TIME", help="Stop after this entry, or this time.")
    ] = "",
    digest_every: Annotated[
        int, typer.Option(metavar="EVENTS", help="Print a digest of the state so often.", min=0)
    ] = 0,
    output: Output = "table",
) -> None:
    """Fold the log and show the cluster as it was at a point of it."""
    from quorate.cli.commands.log.replay import open_masters_log, replay
    from quorate.cli.commands.log.sources import past_of_archive

    with open_masters_log(data_dir) as archive:
        replay(past_of_archive(archive), until, digest_every, output)


@app.command("compact")
@may_ask_cluster
def compact(
    find: FindTarget,
    address: Annotated[
        str, typer.Argument(metavar="[ADDRESS]", help="host:port of one master; all unless given.")
    ] = "",
    data_dir: Annotated[
        str, typer.Option(metavar="DIR", help="Of a stopped master, whose file is made small.")
    ] = "",
) -> None:
    """Take a snapshot now and drop the entries it covers; give a stopped master's disk back."""
    from quorate.cli.commands.log import compact

    if data_dir:
        compact.compact_directory(data_dir)
    else:
        compact.compact_masters(find(), address)


@app.command("backup")
@may_ask_cluster
def back_up(
    find: FindTarget,
    output: Annotated[str, typer.Option("-o", "--output", metavar="FILE", help="The new file.")],
    data_dir: Annotated[
        str, typer.Option(metavar="DIR", help="Copy this master's directory, masters up or down.")
    ] = "",
    is_all: Annotated[
        bool,
        typer.Option("--all", help="Of a directory: with what is not known to be committed."),
    ] = False,
) -> None:
    """Copy the log of a running cluster into a file."""
    from quorate.cli.commands.log import backup

    if data_dir:
        backup.back_up_directory(data_dir, output, is_all=is_all)
    else:
        backup.back_up(find(), output)


@app.command("restore")
def restore(
    file: Annotated[str, typer.Argument(metavar="FILE", help="Made by `quorate log backup`.")],
    data_dir: Annotated[
        str,
        typer.Option(metavar="DIR", help="The master's new data directory; empty or not there."),
    ],
    listen: Annotated[
        str, typer.Option(metavar="ADDRESS", help="host:port of the master, as the others know it.")
    ],
    peers: Annotated[
        str, typer.Option(metavar="LIST", help="host:port,… of all masters; none: it is alone.")
    ] = "",
) -> None:
    """Make a master's data directory from a backup; do so for every master, then start them."""
    from quorate.cli.commands.log.backup import restore

    restore(file, data_dir, listen, peers)


top_level = typer.Typer()  # commands that stand directly below `quorate`


@top_level.command("events")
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


@top_level.command("replay")
@may_ask_cluster
def replay_cluster(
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
