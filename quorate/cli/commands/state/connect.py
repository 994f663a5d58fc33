"""Reach: which log a command is about, and work done there."""

import logging
import os
import sys
from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from typing import Annotated, Any, NoReturn

import structlog
import typer
import uvloop

from protocol.errors import QuorateError
from protocol.support.flags import gathered_by
from rlog.client import StateClient, connect
from rlog.client.requests import RequestClient
from schedulers.identity import DEFAULT_MASTERS, Framework, load_secrets
from schedulers.keeper import endpoint_of

VALUE_BYTES_MAX = 1 << 20  # read from stdin; masters take less, and say how much

Log = Annotated[
    str,
    typer.Option(
        envvar="QUORATE_LOG", metavar="LIST", help="host:port,… of a `quorate rlog`; not masters."
    ),
]
Masters = Annotated[str, typer.Option(envvar="QUORATE_MASTERS", metavar="LIST")]
Credentials = Annotated[str, typer.Option(envvar="QUORATE_CREDENTIALS", metavar="FILE")]
Principal = Annotated[str, typer.Option(metavar="NAME", help="The first that may unless given.")]
Insecure = Annotated[bool, typer.Option("--insecure", help="Show no secret.")]


@dataclass(frozen=True, slots=True)
class Reach:
    """Which log is meant, and as whom we come to it."""

    log: Log = ""
    masters: Masters = ""
    credentials: Credentials = ""
    principal: Principal = ""
    insecure: Insecure = False

    def connect(self) -> RequestClient:
        """Return how to ask, not begun. Raises: ValueError."""
        secrets = load_secrets(self.credentials, is_insecure=self.insecure)
        if self.log:
            return connect(self.log, secrets, principal=self.principal)
        masters = self.masters or DEFAULT_MASTERS
        framework = Framework(
            "state", masters=masters, principal=self.principal, credentials=secrets
        )
        return RequestClient(endpoint_of(framework))


on_log = gathered_by(Reach)


def read_content(word: str) -> bytes:
    """Return what is to be stored: the word as it was typed, text or not; `-` is stdin."""
    return sys.stdin.buffer.read(VALUE_BYTES_MAX) if word == "-" else os.fsencode(word)


def run_work(
    work: Callable[[StateClient], Coroutine[Any, Any, None]], space: str, reach: Reach
) -> None:
    """Do the work with a keeper of the space; troubles end with one line and a status."""
    # A person reads the answer, not what links say of themselves.
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.CRITICAL))
    try:
        uvloop.run(_work(work, reach, space))
    except ValueError as error:
        give_up(str(error), 2)
    except QuorateError as error:
        give_up(str(error), 1)


async def _work(
    work: Callable[[StateClient], Coroutine[Any, Any, None]], reach: Reach, space: str
) -> None:
    async with reach.connect() as asking:
        await work(StateClient(asking, space))


def give_up(text: str, code: int) -> NoReturn:
    """End with one line of trouble."""
    sys.stderr.write(f"quorate: {text}\n")
    raise SystemExit(code)
