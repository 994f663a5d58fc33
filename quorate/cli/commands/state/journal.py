"""The `quorate journal` commands."""

import asyncio
from typing import Annotated, Literal

import typer

from protocol.errors import QuorateError
from protocol.parsing.numbers import INTEGER_MAX
from quorate.cli.commands.state.commands import Fences, Form, Output, Space, caller_name
from quorate.cli.commands.state.connect import ConnectionOptions, on_log, read_content, run_work
from quorate.cli.commands.state.output import (
    JOURNAL_COLUMNS,
    print_line,
    print_messages,
    print_records,
)
from rlog.client import Journal, StateClient, Writer

app = typer.Typer(
    help="Read and write journals in the masters' log or in a standalone log.",
    no_args_is_help=True,
    add_completion=False,
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": ["-h", "--help"]},
)

Name = Annotated[str, typer.Argument(metavar="JOURNAL", help="Name of the journal.")]
Epoch = Annotated[
    int,
    typer.Option(
        metavar="EPOCH", min=1, max=INTEGER_MAX, help="Writer epoch that `claim` printed."
    ),
]
Lines = Annotated[Literal["text", "json"], typer.Option("-o", "--output", help="Output format.")]
From = Annotated[
    int,
    typer.Option(
        "--from",
        metavar="POSITION",
        min=0,
        max=INTEGER_MAX,
        help="Position of the first record to print.",
        show_default="the oldest record",
    ),
]


@app.command("claim")
@on_log
def claim(
    connection: ConnectionOptions,
    space: Space,
    name: Name,
) -> None:
    """Become the journal's only writer and print the new epoch. Earlier writers are fenced."""

    async def work(client: StateClient) -> None:
        writer = await Journal(client, name).claim(caller_name())
        print_line(str(writer.epoch))

    run_work(work, space, connection)


@app.command("append")
@on_log
def append(
    connection: ConnectionOptions,
    space: Space,
    name: Name,
    record: Annotated[
        str, typer.Argument(metavar="RECORD", help="Record to append, or - to read it from stdin.")
    ],
    *,
    epoch: Epoch,
    held: Fences = None,
) -> None:
    """Append a record and print its position."""
    content = read_content(record)

    async def work(client: StateClient) -> None:
        print_line(str(await Writer(client, name, epoch, 0).append((content,), held or ())))

    run_work(work, space, connection)


@app.command("list")
@on_log
def list_journals(
    connection: ConnectionOptions,
    space: Space,
    output: Form = "table",
) -> None:
    """List the journals in a space and their writers."""

    async def work(client: StateClient) -> None:
        print_messages(JOURNAL_COLUMNS, (await client.describe()).journals, output)

    run_work(work, space, connection)


@app.command("read")
@on_log
def read(
    connection: ConnectionOptions,
    space: Space,
    name: Name,
    begin: From = 0,
    output: Output = "text",
) -> None:
    """Print a journal's records. A missing journal is an error."""

    async def work(client: StateClient) -> None:
        journal = Journal(client, name)
        if not (await journal.page()).epoch:
            raise QuorateError(f"no journal {name} in space {space}")
        if output == "table":
            print_records([each async for each in journal.read(begin)], output)
            return
        async for record in journal.read(begin):
            print_records((record,), output)

    run_work(work, space, connection)


@app.command("tail")
@on_log
def tail(
    connection: ConnectionOptions,
    space: Space,
    name: Name,
    begin: From = 0,
    output: Lines = "text",
) -> None:
    """Print a journal's records and follow new ones until interrupted."""

    async def work(client: StateClient) -> None:
        async for record in Journal(client, name).tail(begin):
            print_records((record,), output)

    run_work(work, space, connection)


@app.command("truncate")
@on_log
def truncate(
    connection: ConnectionOptions,
    space: Space,
    name: Name,
    first: Annotated[
        int,
        typer.Argument(
            metavar="POSITION", min=1, max=INTEGER_MAX, help="Position of the first record to keep."
        ),
    ],
    *,
    epoch: Epoch,
) -> None:
    """Delete all records before a position."""

    async def work(client: StateClient) -> None:
        await Writer(client, name, epoch, 0).truncate(first)

    run_work(work, space, connection)


def main() -> None:
    """Run the command line."""
    try:
        app(prog_name="quorate journal")
    except (KeyboardInterrupt, asyncio.CancelledError):
        raise SystemExit(130) from None


if __name__ == "__main__":
    main()
