"""The `quorate state` commands for keys and leases."""

import asyncio
import getpass
import json
import secrets
import socket
from typing import Annotated, Literal

import typer

from protocol.errors import QuorateError
from protocol.parsing.numbers import INTEGER_MAX, is_integer
from protocol.support.flag_values import duration_flag
from protocol.support.flags import Yes, confirm
from protocol.support.stdout import run_until_stdout_closes
from quorate.cli.commands.state.connect import ConnectionOptions, on_log, read_content, run_work
from quorate.cli.commands.state.output import (
    LEASE_COLUMNS,
    plain_value,
    print_items,
    print_line,
    print_messages,
)
from quorate.cli.commands.state.transaction_file import read_transaction
from rlog.client import StateClient
from rlog.client.keeper import HeldLease
from rlog.kv.messages import Change

app = typer.Typer(
    help="Read and change keys and leases in the masters' log or in a standalone log.",
    no_args_is_help=True,
    add_completion=False,
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": ["-h", "--help"]},
)

Space = Annotated[
    str, typer.Argument(metavar="SPACE", help="Name of the space (key-value namespace).")
]
Key = Annotated[str, typer.Argument(metavar="KEY", help="Name of the key.")]
Version = Annotated[
    int | None,
    typer.Option(
        "--if-version",
        min=0,
        max=INTEGER_MAX,
        help="Fail unless the key has this version. 0 requires that the key does not exist.",
    ),
]


def parse_held(word: str) -> HeldLease:
    """Parse a lease given as `NAME:TOKEN`. Its expiry time is unknown."""
    name, _, token = word.rpartition(":")
    if not name or not is_integer(token) or int(token) > INTEGER_MAX:
        raise typer.BadParameter(f"{word!r} must be the lease's name and token, as in leader:17")
    return HeldLease(name, int(token), 0.0)


Lease = Annotated[
    HeldLease,
    typer.Argument(
        parser=parse_held,
        metavar="NAME:TOKEN",
        help="Name of the lease and the token that `acquire` printed.",
    ),
]
Fences = Annotated[
    list[HeldLease] | None,
    typer.Option(
        "--held",
        parser=parse_held,
        metavar="NAME:TOKEN",
        help="Fail unless this lease is still held with this token. Repeatable.",
    ),
]
Output = Annotated[
    Literal["text", "table", "json"], typer.Option("-o", "--output", help="Output format.")
]

Form = Annotated[Literal["table", "json"], typer.Option("-o", "--output", help="Output format.")]


@app.command("get")
@on_log
def get(
    connection: ConnectionOptions,
    space: Space,
    keys: Annotated[list[str], typer.Argument(metavar="KEY…", help="Keys to read.")],
    output: Output = "text",
) -> None:
    """Print the values of keys. A missing key is an error."""

    async def work(client: StateClient) -> None:
        found = await client.fetch(*keys)
        for key in keys:
            if key not in found:
                raise QuorateError(f"no key {key} in space {space}")
        print_items([found[key] for key in keys], output)

    run_work(work, space, connection)


@app.command("put")
@on_log
def put(
    connection: ConnectionOptions,
    space: Space,
    key: Key,
    value: Annotated[
        str, typer.Argument(metavar="VALUE", help="Value to store, or - to read it from stdin.")
    ],
    version: Version = None,
    held: Fences = None,
) -> None:
    """Store a value and print its version."""
    content = read_content(value)

    async def work(client: StateClient) -> None:
        print_line(str(await client.store(key, content, version, held or ())))

    run_work(work, space, connection)


@app.command("delete")
@on_log
def delete(
    connection: ConnectionOptions,
    space: Space,
    key: Key,
    version: Version = None,
    held: Fences = None,
) -> None:
    """Delete a key."""

    async def work(client: StateClient) -> None:
        await client.expunge(key, version, held or ())

    run_work(work, space, connection)


@app.command("transact")
@on_log
def transact(
    connection: ConnectionOptions,
    space: Space,
    lines: Annotated[
        typer.FileBinaryRead,
        typer.Argument(metavar="FILE", help="Transaction file, or - for stdin."),
    ],
    held: Fences = None,
) -> None:
    """Change several keys atomically and print their new version.

    FILE has one JSON object per line, in the format of `get -o json`: {"key":
    "a", "value": "new", "version": 3}. A null value deletes the key, and an
    omitted value leaves it unchanged. `version` is the version that the key must
    currently have.
    """

    async def work(client: StateClient) -> None:
        print_line(str(await client.transact(*read_transaction(lines), held or ())))

    run_work(work, space, connection)


@app.command("list")
@on_log
def list_names(
    connection: ConnectionOptions,
    space: Space,
    prefix: Annotated[
        str, typer.Argument(metavar="PREFIX", help="Include only keys that start with this prefix.")
    ] = "",
    output: Output = "text",
) -> None:
    """List the keys in a space. The table and JSON formats include versions and values."""

    async def work(client: StateClient) -> None:
        if output == "text":
            for name in await client.names(prefix):
                print_line(name)
        else:
            found = (await client.read(prefix)).items
            print_items([found[name] for name in sorted(found)], output)

    run_work(work, space, connection)


@app.command("acquire")
@on_log
def acquire(
    connection: ConnectionOptions,
    space: Space,
    lease: Annotated[str, typer.Argument(metavar="LEASE", help="Name of the lease.")],
    ttl_s: Annotated[
        float,
        typer.Option(
            "--ttl",
            parser=duration_flag(minimum_s=0.1, maximum_s=86_400),
            metavar="DURATION",
            help="Time after which the lease expires unless it is renewed.",
        ),
    ] = 30.0,
    holder: Annotated[
        str,
        typer.Option(
            metavar="NAME",
            help="Name of the holder. The current holder can acquire the lease again.",
            show_default="user@host with a random suffix",
        ),
    ] = "",
) -> None:
    """Acquire a free lease and print its fencing token, which grows with each new holder."""

    async def work(client: StateClient) -> None:
        print_line(str((await client.acquire(lease, holder or unique_caller_name(), ttl_s)).token))

    run_work(work, space, connection)


@app.command("renew")
@on_log
def renew(connection: ConnectionOptions, space: Space, lease: Lease) -> None:
    """Renew a lease for its full TTL. It is an error if the lease has expired."""

    async def work(client: StateClient) -> None:
        await client.renew(lease)

    run_work(work, space, connection)


@app.command("release")
@on_log
def release(connection: ConnectionOptions, space: Space, lease: Lease) -> None:
    """Release a lease and delete the keys that are attached to it."""

    async def work(client: StateClient) -> None:
        await client.release(lease)

    run_work(work, space, connection)


@app.command("leases")
@on_log
def list_leases(
    connection: ConnectionOptions,
    space: Space,
    output: Form = "table",
) -> None:
    """List the leases in a space and their holders."""

    async def work(client: StateClient) -> None:
        print_messages(LEASE_COLUMNS, (await client.describe()).leases, output)

    run_work(work, space, connection)


@app.command("watch")
@on_log
def watch(
    connection: ConnectionOptions,
    space: Space,
    prefix: Annotated[
        str, typer.Argument(metavar="PREFIX", help="Include only keys that start with this prefix.")
    ] = "",
    after: Annotated[
        int | None,
        typer.Option(
            metavar="REVISION",
            min=0,
            max=INTEGER_MAX,
            help="Print the changes after this revision.",
            show_default="the current revision",
        ),
    ] = None,
) -> None:
    """Print changes to keys as lines of JSON until interrupted."""

    async def show(client: StateClient) -> None:
        async for revision in client.watch(prefix, after):
            for change in revision.changes:
                print_line(json.dumps({"revision": revision.number, **_plain_change(change)}))

    run_work(lambda client: run_until_stdout_closes(show(client)), space, connection)


@app.command("remove")
@on_log
def remove(
    connection: ConnectionOptions,
    space: Space,
    yes: Yes = False,
) -> None:
    """Remove a space with all its keys, journals and leases."""
    confirm(f"remove space {space} and all its data?", is_agreed=yes)

    async def work(client: StateClient) -> None:
        await client.remove_space()

    run_work(work, space, connection)


def caller_name() -> str:
    """Return `user@host` for the current user."""
    return f"{getpass.getuser()}@{socket.gethostname()}"


def unique_caller_name() -> str:
    """Return `user@host` with a random suffix, because a holder's name must be unique."""
    return f"{caller_name()}-{secrets.token_hex(4)}"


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
