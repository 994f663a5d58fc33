"""Definitions of the `quorate log` subcommands, `quorate events` and `quorate replay`."""

from typing import Annotated

import typer

from protocol.parsing.numbers import INTEGER_MAX
from protocol.support.flags import Yes, confirm
from quorate.cli.commands.log.recover import recover_log
from quorate.cli.options import FindTarget, Output, on_cluster, on_optional_cluster
from quorate.cli.target import Target

app = typer.Typer(
    help="Inspect, verify, back up and restore the replicated log.",
    no_args_is_help=True,
    context_settings={"help_option_names": ["-h", "--help"]},
)
app.command("recover")(recover_log)

DataDir = Annotated[
    str, typer.Option("--data-dir", metavar="DIR", help="Data directory of a master.")
]


@app.command("status")
@on_cluster
def show_status(
    target: Target,
    output: Output = "table",
) -> None:
    """Show each replica's role, term, last entry, lag and disk usage."""
    from quorate.cli.commands.log.status import show_status

    show_status(target, output)


@app.command("verify")
def verify(data_dir: DataDir) -> None:
    """Check a data directory for corruption. The master may keep running."""
    from quorate.cli.commands.log.verify_export import verify

    verify(data_dir)


@app.command("export")
def export(
    data_dir: DataDir,
    first: Annotated[
        int,
        typer.Option(
            "--from",
            metavar="INDEX",
            help="Index of the first entry to export.",
            min=1,
            max=INTEGER_MAX,
        ),
    ] = 1,
    last: Annotated[
        int,
        typer.Option(
            "--to",
            metavar="INDEX",
            help="Index of the last entry to export.",
            show_default="end of the log",
            min=0,
            max=INTEGER_MAX,
        ),
    ] = 0,
    output: Annotated[
        str, typer.Option("-o", "--output", metavar="FILE", help="File to write, or - for stdout.")
    ] = "-",
    state: Annotated[
        bool, typer.Option("--state", help="Include the state stored in the snapshot.")
    ] = False,
) -> None:
    """Export the events in a data directory as lines of JSON."""
    from quorate.cli.commands.log.verify_export import export

    export(data_dir, first, last, output, is_with_state=state)


@app.command("replay")
def replay(
    data_dir: DataDir,
    until: Annotated[
        str,
        typer.Option(
            metavar="INDEX|TIME",
            help="Stop after this entry index or at this time.",
            show_default="last committed entry",
        ),
    ] = "",
    digest_every: Annotated[
        int,
        typer.Option(
            metavar="EVENTS",
            help="Print a state digest after every EVENTS events. 0 prints only the final one.",
            min=0,
            max=INTEGER_MAX,
        ),
    ] = 0,
    output: Output = "table",
) -> None:
    """Replay the log in a data directory and show the cluster's state at a given point."""
    from quorate.cli.commands.log.replay import open_masters_log, replay
    from quorate.cli.commands.log.sources import load_archive

    with open_masters_log(data_dir) as archive:
        replay(load_archive(archive), until, digest_every, output)


@app.command("upgrade")
@on_cluster
def upgrade(target: Target, *, yes: Yes = False, output: Output = "table") -> None:
    """Raise the log to the newest version that all masters support.

    Older releases cannot read the log afterwards, so take a backup first.
    """
    from protocol.messages.operator import UpgradeLog
    from quorate.cli.commands.access.requests import change, report

    confirm("upgrade the log, so that older releases can no longer read it?", is_agreed=yes)
    report(change(target, UpgradeLog()), output, {})


@app.command("compact")
@on_optional_cluster
def compact(
    find: FindTarget,
    address: Annotated[
        str,
        typer.Argument(
            metavar="[ADDRESS]",
            help="Address (host:port) of the master to compact.",
            show_default="all masters",
        ),
    ] = "",
    data_dir: Annotated[
        str,
        typer.Option(
            metavar="DIR",
            help="Compact this data directory of a stopped master and shrink its file.",
        ),
    ] = "",
) -> None:
    """Take a snapshot and drop the entries that it covers, or shrink a stopped master's file."""
    from quorate.cli.commands.log import compact

    if data_dir:
        compact.compact_directory(data_dir)
    else:
        compact.compact_masters(find(), address)


@app.command("backup")
@on_optional_cluster
def back_up(
    find: FindTarget,
    output: Annotated[
        str, typer.Option("-o", "--output", metavar="FILE", help="Backup file to create.")
    ],
    data_dir: Annotated[
        str,
        typer.Option(
            metavar="DIR",
            help="Read this data directory instead of the cluster. Its master may be running.",
        ),
    ] = "",
    is_all: Annotated[
        bool,
        typer.Option(
            "--all", help="With --data-dir, include entries that are not known to be committed."
        ),
    ] = False,
) -> None:
    """Back up the log of a running cluster or of a data directory to a file."""
    from quorate.cli.commands.log import backup

    if data_dir:
        backup.back_up_directory(data_dir, output, is_all=is_all)
    else:
        backup.back_up(find(), output)


@app.command("restore")
def restore(
    file: Annotated[
        str, typer.Argument(metavar="FILE", help="Backup file from `quorate log backup`.")
    ],
    data_dir: Annotated[
        str,
        typer.Option(metavar="DIR", help="Data directory to create. It must be empty or absent."),
    ],
    listen: Annotated[
        str,
        typer.Option(
            metavar="ADDRESS",
            help="Address (host:port) by which the other masters reach this master.",
        ),
    ],
    peers: Annotated[
        str,
        typer.Option(
            metavar="LIST",
            help="Comma-separated host:port addresses of all masters.",
            show_default="this master only",
        ),
    ] = "",
) -> None:
    """Create a master's data directory from a backup. Then start all masters in --peers."""
    from quorate.cli.commands.log.backup import restore

    restore(file, data_dir, listen, peers)


event_app = typer.Typer(no_args_is_help=True)
replay_app = typer.Typer()


@event_app.callback()
def event() -> None:
    """List or follow the cluster's events."""


@event_app.command("list")
@on_cluster
def show_events(
    target: Target,
    *,
    first: Annotated[
        str, typer.Option("--from", metavar="INDEX|TIME", help="Start at this entry index or time.")
    ] = "",
    last: Annotated[
        str, typer.Option("--to", metavar="INDEX|TIME", help="Stop at this entry index or time.")
    ] = "",
    count: Annotated[
        int,
        typer.Option(
            "-n",
            "--last",
            metavar="N",
            help="Number of latest events to print if --from is not passed.",
            min=1,
            max=INTEGER_MAX,
        ),
    ] = 50,
    follow: Annotated[
        bool, typer.Option("-f", "--follow", help="Keep printing new events.")
    ] = False,
    only: Annotated[
        list[str] | None,
        typer.Option(
            metavar="EVENT",
            help="Print only events whose name starts with this word, such as task or agent. "
            "Repeatable.",
        ),
    ] = None,
    about: Annotated[
        list[str] | None,
        typer.Option(
            metavar="ID",
            help="Print only events that mention this task, framework, agent or role. Repeatable.",
        ),
    ] = None,
    snapshot: Annotated[
        bool,
        typer.Option(
            "--snapshot",
            help="Start with the snapshot if the requested events have been compacted.",
        ),
    ] = False,
    output: Output = "table",
) -> None:
    """Print the events in the masters' log."""
    from quorate.cli.commands.log.events import EventQuery, show_events

    query = EventQuery(
        first, last, count, tuple(only or ()), tuple(about or ()), follow, snapshot, output
    )
    show_events(target, query)


@replay_app.command("replay")
@on_optional_cluster
def replay_cluster(
    find: FindTarget,
    until: Annotated[
        str,
        typer.Option(
            metavar="INDEX|TIME",
            help="Stop after this entry index or at this time.",
            show_default="last committed entry",
        ),
    ] = "",
    data_dir: Annotated[
        str,
        typer.Option(
            metavar="DIR",
            help="Read this data directory instead of the cluster. Its master may be running.",
        ),
    ] = "",
    backup: Annotated[
        str, typer.Option(metavar="FILE", help="Read this backup file instead of the cluster.")
    ] = "",
    output: Output = "table",
) -> None:
    """Rebuild and show the cluster's state at a given point in the log."""
    from quorate.cli.commands.log import sources
    from quorate.cli.commands.log.replay import open_masters_log, replay
    from quorate.cli.target import MisuseError

    if data_dir and backup:
        raise MisuseError("--data-dir cannot be combined with --backup")
    if data_dir:
        with open_masters_log(data_dir) as archive:
            replay(sources.load_archive(archive), until, 0, output)
    elif backup:
        replay(sources.load_backup(backup), until, 0, output)
    else:
        from quorate.cli.commands.log.filtered_replay import replay_running

        replay_running(find(), until, output)
