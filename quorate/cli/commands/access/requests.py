"""Send access-control requests to the leader, and print their responses."""

import json
import sys
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import Any, TypeVar

from protocol.errors import TimedOut
from protocol.messages.operator import Done, OperatorMessage
from protocol.support.text import escape
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import connect, run, send_over
from quorate.cli.target import Target

Page = TypeVar("Page")


@asynccontextmanager
async def open_leader(target: Target) -> AsyncIterator[OperatorClient]:
    """Yield a client for the leader. Raises: CommandError, Unavailable, Denied."""
    client = await connect(target)
    is_plain = False
    try:
        is_plain = not await client.is_encrypted()
        yield client
    except TimedOut as error:
        if not is_plain:
            raise
        raise TimedOut(
            f"{error}; the masters do not use TLS, so they may predate access control: check "
            "their versions with `quorate master list`"
        ) from None
    finally:
        await client.close()


def change(target: Target, request: OperatorMessage) -> Done:
    """Send one change and return its response. Raises: CommandError."""

    async def send() -> Done:
        async with open_leader(target) as client:
            return await send_over(client, request, Done)

    return run(send())


def fetch_pages(
    target: Target, request: Any, answer: type[Page], last_key: Callable[[Page], str]
) -> list[Page]:
    """Return all pages of a list. `last_key` gives a page's last key. Raises: CommandError."""

    async def fetch() -> list[Page]:
        async with open_leader(target) as client:
            pages: list[Any] = [await send_over(client, request, answer)]
            while pages[-1].is_more:
                following = replace(request, after=last_key(pages[-1]))
                pages.append(await send_over(client, following, answer))
            return pages

    return run(fetch())


def print_json(value: object) -> None:
    """Print the result of `-o json`."""
    sys.stdout.write(json.dumps(value, indent=2) + "\n")


def print_note(text: str) -> None:
    """Print a remark on stderr, unless it is empty, so that stdout holds only the result."""
    if text:
        sys.stderr.write(f"quorate: {text}\n")


def report(done: Done, form: str, record: dict[str, object]) -> None:
    """Print the masters' description of a change. `-o json` adds it to `record`."""
    if form == "json":
        print_json(record | {"text": done.text})
    else:
        sys.stdout.write(f"{escape(done.text)}\n")
