"""Journal: the command line of `quorate journal`."""

import asyncio
from typing import Annotated, Literal

import typer

from protocol.errors import QuorateError
from quorate.cli.commands.state.commands import Fences, Form, Output, Space, name_caller
from quorate.cli.commands.state.connect import Reach, on_log, read_content, run_work
from quorate.cli.commands.state.output import (
    JOURNAL_COLUMNS,
    print_line,
    print_records,
    print_things,
)
from rlog.client import Journal, StateClient, Writer

app = typer.Typer(
    help="Read and write journals that are kept in the masters' log, or in a log by itself.",
    no_args_is_help=True,
    add_completion=False,
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": ["-h", "--help"]},
)

Name = Annotated[str, typer.Argument(metavar="JOURNAL")]
Epoch = Annotated[int, typer.Option(metavar="EPOCH", min=1, help="As `claim` printed it.")]
Lines = Annotated[Literal["text", "json"], typer.Option("-o", "--output", help="How to print.")]
From = Annotated[
    int, typer.Option("--from", metavar="POSITION", min=0, help="Else the first that there is.")
]


@app.command("claim")
@on_log
def claim(
    reach: Reach,
    space: Space,
    name: Name,
) -> None:
    """Become the journal's only writer, and print the epoch; any other writer is fenced."""

    async def work(keeper: StateClient) -> None:
        writer = await Journal(keeper, name).claim(name_caller())
        print_line(str(writer.epoch))

    run_work(work, space, reach)


@app.command("append")
@on_log
def append(
    reach: Reach,
    space: Space,
    name: Name,
    record: Annotated[str, typer.Argument(metavar="RECORD", help="Or - for stdin.")],
    *,
    epoch: Epoch,
    held: Fences = None,
) -> None:
    """Append a record, and print its position."""
    content = read_content(record)

    async def work(keeper: StateClient) -> None:
        print_line(str(await Writer(keeper, name, epoch, 0).append((content,), held or ())))

    run_work(work, space, reach)


@app.command("list")
@on_log
def list_journals(
    reach: Reach,
    space: Space,
    output: Form = "table",
) -> None:
    """Print the journals of a space, and who writes them."""

    async def work(keeper: StateClient) -> None:
        print_things(JOURNAL_COLUMNS, (await keeper.describe()).journals, output)

    run_work(work, space, reach)


@app.command("read")
@on_log
def read(
    reach: Reach,
    space: Space,
    name: Name,
    begin: From = 0,
    output: Output = "text",
) -> None:
    """Print the records that there are; a journal that there is not is an error."""

    async def work(keeper: StateClient) -> None:
        journal = Journal(keeper, name)
        if not (await journal.page()).epoch:
            raise QuorateError(f"there is no journal {name} in space {space}")
        if output == "table":
            print_records([each async for each in journal.read(begin)], output)
            return
        async for record in journal.read(begin):
            print_records((record,), output)

    run_work(work, space, reach)


@app.command("tail")
@on_log
def tail(
    reach: Reach,
    space: Space,
    name: Name,
    begin: From = 0,
    output: Lines = "text",
) -> None:
    """Print the records that there are, and those to come, until ctrl-C."""

    async def work(keeper: StateClient) -> None:
        async for record in Journal(keeper, name).tail(begin):
            print_records((record,), output)

    run_work(work, space, reach)


@app.command("truncate")
@on_log
def truncate(
    reach: Reach,
    space: Space,
    name: Name,
    first: Annotated[int, typer.Argument(metavar="POSITION", min=1)],
    *,
    epoch: Epoch,
) -> None:
    """Drop all records before a position."""

    async def work(keeper: StateClient) -> None:
        await Writer(keeper, name, epoch, 0).truncate(first)

    run_work(work, space, reach)


def main() -> None:
    """Run the command line."""
    try:
        app(prog_name="quorate journal")
    except (KeyboardInterrupt, asyncio.CancelledError):
        raise SystemExit(130) from None


if __name__ == "__main__":
    main()
