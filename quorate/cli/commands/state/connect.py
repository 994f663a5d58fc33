"""Connection options and error handling shared by `quorate state` and `quorate journal`."""

import asyncio
import os
import sys
from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from typing import Annotated, Any, NoReturn

import typer
import uvloop

from protocol.errors import QuorateError
from protocol.support.flags import with_option_group
from protocol.support.library_logging import silence_logging
from rlog.client import StateClient, connect
from rlog.client.requests import RequestClient
from schedulers.identity import DEFAULT_MASTERS, Framework, load_secrets
from schedulers.keeper import endpoint_of

# The most that is read from stdin. The servers enforce and report a lower limit.
VALUE_BYTES_MAX = 1 << 20

Log = Annotated[
    str,
    typer.Option(
        envvar="QUORATE_LOG",
        metavar="LIST",
        help="Use the standalone log (`quorate rlog`) at these comma-separated host:port "
        "addresses instead of the masters.",
    ),
]
Masters = Annotated[
    str,
    typer.Option(
        envvar="QUORATE_MASTERS",
        metavar="LIST",
        help="Comma-separated host:port addresses of the masters.",
        show_default=f"the running dev cluster, the stored context, or {DEFAULT_MASTERS}",
    ),
]
Credentials = Annotated[
    str,
    typer.Option(
        envvar="QUORATE_CREDENTIALS", metavar="FILE", help="Credentials file for authentication."
    ),
]
Principal = Annotated[
    str,
    typer.Option(
        metavar="NAME",
        help="Principal to authenticate as.",
        show_default="the first with the required role",
    ),
]
Insecure = Annotated[
    bool, typer.Option("--insecure", help="Connect without authentication. For local testing only.")
]


@dataclass(frozen=True, slots=True)
class ConnectionOptions:
    """The log to connect to and the credentials for it."""

    log: Log = ""
    masters: Masters = ""
    credentials: Credentials = ""
    principal: Principal = ""
    insecure: Insecure = False

    def connect(self) -> RequestClient:
        """Return a client that is not yet connected. Raises: ValueError."""
        secrets = load_secrets(self.credentials, is_insecure=self.insecure)
        if self.log:
            return connect(self.log, secrets, principal=self.principal)
        masters = self.masters or DEFAULT_MASTERS
        framework = Framework(
            "state", masters=masters, principal=self.principal, credentials=secrets
        )
        return RequestClient(endpoint_of(framework))


on_log = with_option_group(ConnectionOptions)


def read_content(word: str) -> bytes:
    """Return the bytes of an argument, or the content of stdin if the argument is `-`."""
    return sys.stdin.buffer.read(VALUE_BYTES_MAX) if word == "-" else os.fsencode(word)


def run_work(
    work: Callable[[StateClient], Coroutine[Any, Any, None]],
    space: str,
    connection: ConnectionOptions,
) -> None:
    """Run `work` with a client for the space. On an error, print one line and exit."""
    silence_logging()
    try:
        uvloop.run(_work(work, connection, space))
    except asyncio.CancelledError:  # An interrupt cancelled the work.
        raise SystemExit(130) from None
    except ValueError as error:
        exit_with_error(str(error), 2)
    except QuorateError as error:
        exit_with_error(str(error), 1)


async def _work(
    work: Callable[[StateClient], Coroutine[Any, Any, None]],
    connection: ConnectionOptions,
    space: str,
) -> None:
    async with connection.connect() as requests:
        await work(StateClient(requests, space))


def exit_with_error(text: str, code: int) -> NoReturn:
    """Print an error and exit with this status."""
    sys.stderr.write(f"quorate: {text}\n")
    raise SystemExit(code)
