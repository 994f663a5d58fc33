"""Main: the command line of `quorate state`."""

import asyncio
import getpass
import json
import secrets
import socket
from typing import Annotated, Literal

import typer

from protocol.errors import QuorateError
from protocol.support.flags import Yes, confirm
from protocol.support.stdout import do_while_read
from quorate.cli.commands.state.connect import Reach, on_log, read_content, run_work
from quorate.cli.commands.state.output import (
    LEASE_COLUMNS,
    plain_value,
    print_items,
    print_line,
    print_things,
)
from quorate.cli.commands.state.transaction_file import read_transaction
from rlog.client import StateClient
from rlog.client.keeper import HeldLease
from rlog.kv.messages import Change

app = typer.Typer(
    help="Look at and change what is kept in the masters' log, or in a log by itself.",
    no_args_is_help=True,
    add_completion=False,
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": ["-h", "--help"]},
)

Space = Annotated[str, typer.Argument(metavar="SPACE")]
Key = Annotated[str, typer.Argument(metavar="KEY")]
Version = Annotated[
    int | None,
    typer.Option("--if-version", min=0, help="Only if the key has this one; 0: is not there."),
]


def parse_held(word: str) -> HeldLease:
    """Return the lease that `NAME:TOKEN` says; until when it is held is not known here."""
    name, _, token = word.rpartition(":")
    if not name or not token.isdecimal():
        raise typer.BadParameter(f"{word!r} must be the lease's name and token, as in leader:17")
    return HeldLease(name, int(token), 0.0)


Lease = Annotated[
    HeldLease,
    typer.Argument(
        parser=parse_held, metavar="NAME:TOKEN", help="Of a lease, as `acquire` printed the token."
    ),
]
Fences = Annotated[
    list[HeldLease] | None,
    typer.Option(
        "--held",
        parser=parse_held,
        metavar="NAME:TOKEN",
        help="Only while this lease is held; repeatable.",
    ),
]
Output = Annotated[
    Literal["text", "table", "json"], typer.Option("-o", "--output", help="How to print.")
]

Form = Annotated[Literal["table", "json"], typer.Option("-o", "--output", help="How to print.")]


@app.command("get")
@on_log
def get(
    reach: Reach,
    space: Space,
    keys: Annotated[list[str], typer.Argument(metavar="KEY…")],
    output: Output = "text",
) -> None:
    """Print values; a key that there is not is an error."""

    async def work(keeper: StateClient) -> None:
        found = await keeper.fetch(*keys)
        for key in keys:
            if key not in found:
                raise QuorateError(f"there is no key {key} in space {space}")
        print_items([found[key] for key in keys], output)

    run_work(work, space, reach)


@app.command("put")
@on_log
def put(
    reach: Reach,
    space: Space,
    key: Key,
    value: Annotated[str, typer.Argument(metavar="VALUE", help="Or - for stdin.")],
    version: Version = None,
    held: Fences = None,
) -> None:
    """Store a value, and print its version."""
    content = read_content(value)

    async def work(keeper: StateClient) -> None:
        print_line(str(await keeper.store(key, content, version, held or ())))

    run_work(work, space, reach)


@app.command("delete")
@on_log
def delete(
    reach: Reach,
    space: Space,
    key: Key,
    version: Version = None,
    held: Fences = None,
) -> None:
    """Remove a key."""

    async def work(keeper: StateClient) -> None:
        await keeper.expunge(key, version, held or ())

    run_work(work, space, reach)


@app.command("transact")
@on_log
def transact(
    reach: Reach,
    space: Space,
    lines: Annotated[typer.FileBinaryRead, typer.Argument(metavar="FILE", help="Or - for stdin.")],
    held: Fences = None,
) -> None:
    """Change many keys at once or none, and print the version that they have then.

    A line for each, as `get -o json` prints it: {"key": "a", "value": "new", "version": 3}.
    A null value deletes, `version` is what the key must have before; without a value it stays.
    """

    async def work(keeper: StateClient) -> None:
        print_line(str(await keeper.transact(*read_transaction(lines), held or ())))

    run_work(work, space, reach)


@app.command("list")
@on_log
def list_names(
    reach: Reach,
    space: Space,
    prefix: Annotated[str, typer.Argument(metavar="PREFIX")] = "",
    output: Output = "text",
) -> None:
    """Print the keys, a line each; as a table or JSON with versions and values."""

    async def work(keeper: StateClient) -> None:
        if output == "text":
            for name in await keeper.names(prefix):
                print_line(name)
        else:
            found = (await keeper.read(prefix)).items
            print_items([found[name] for name in sorted(found)], output)

    run_work(work, space, reach)


@app.command("acquire")
@on_log
def acquire(
    reach: Reach,
    space: Space,
    lease: Annotated[str, typer.Argument(metavar="LEASE")],
    ttl_s: Annotated[
        float,
        typer.Option("--ttl", min=0.1, max=86_400, help="Seconds until it ends, unless renewed."),
    ] = 30.0,
    holder: Annotated[
        str, typer.Option(metavar="NAME", help="Who has it already is given it again.")
    ] = "",
) -> None:
    """Take a lease that nobody else holds, and print its token: later holders' are higher."""

    async def work(keeper: StateClient) -> None:
        print_line(str((await keeper.acquire(lease, holder or name_call(), ttl_s)).token))

    run_work(work, space, reach)


@app.command("renew")
@on_log
def renew(reach: Reach, space: Space, lease: Lease) -> None:
    """Hold a lease for its whole time anew; an error when it has ended."""

    async def work(keeper: StateClient) -> None:
        await keeper.renew(lease)

    run_work(work, space, reach)


@app.command("release")
@on_log
def release(reach: Reach, space: Space, lease: Lease) -> None:
    """Give a lease back, and delete the keys that end with it."""

    async def work(keeper: StateClient) -> None:
        await keeper.release(lease)

    run_work(work, space, reach)


@app.command("leases")
@on_log
def list_leases(
    reach: Reach,
    space: Space,
    output: Form = "table",
) -> None:
    """Print who holds which lease."""

    async def work(keeper: StateClient) -> None:
        print_things(LEASE_COLUMNS, (await keeper.describe()).leases, output)

    run_work(work, space, reach)


@app.command("watch")
@on_log
def watch(
    reach: Reach,
    space: Space,
    prefix: Annotated[str, typer.Argument(metavar="PREFIX")] = "",
    after: Annotated[
        int | None, typer.Option(metavar="REVISION", min=0, help="Begin there; else now.")
    ] = None,
) -> None:
    """Print changes as lines of JSON as they happen, until ctrl-C."""

    async def show(keeper: StateClient) -> None:
        async for revision in keeper.watch(prefix, after):
            for change in revision.changes:
                print_line(json.dumps({"revision": revision.number, **_plain_change(change)}))

    run_work(lambda keeper: do_while_read(show(keeper)), space, reach)


@app.command("remove")
@on_log
def remove(
    reach: Reach,
    space: Space,
    yes: Yes = False,
) -> None:
    """Remove a space with all its keys, journals and leases."""
    confirm(f"remove space {space} and all that is in it?", is_agreed=yes)

    async def work(keeper: StateClient) -> None:
        await keeper.remove_space()

    run_work(work, space, reach)


def name_caller() -> str:
    """Return a name that tells people who asks."""
    return f"{getpass.getuser()}@{socket.gethostname()}"


def name_call() -> str:
    """Return the same with an end that no other call has: a holder's name must be its own."""
    return f"{name_caller()}-{secrets.token_hex(4)}"


def _plain_change(change: Change) -> dict[str, object]:
    if change.is_expunged:
        return {"key": change.key, "value": None}
    return {"key": change.key, **plain_value(change.value)}


def main() -> None:
    """Run the command line."""
    try:
        app(prog_name="quorate state")
    except (KeyboardInterrupt, asyncio.CancelledError):
        raise SystemExit(130) from None
