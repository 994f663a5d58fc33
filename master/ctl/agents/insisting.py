"""Insisting: agents that are needed, or keep data, are taken only from who knows what it means."""

import sys
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from typing import Any

import typer

from protocol.messages.operator import Done, OperatorMessage, ShowNeed
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import ask_over, run
from quorate.cli.target import CommandError, RefusedError

COSTLY = "AGENTS_NEEDED", "VOLUMES_LOST"


def insist(act: Callable[[bool], Coroutine[Any, Any, None]], *, is_forced: bool) -> None:
    """Act, by force or not; if masters refuse what costs too much, ask who sits there.

    Raises: CommandError, also for such a refusal when nobody can be asked; Abort for a no.
    """
    try:
        run(act(is_forced))
    except RefusedError as error:
        if error.reason not in COSTLY or not sys.stdin.isatty():
            raise
        sys.stderr.write(f"{error}\n")
        typer.confirm("do it all the same?", abort=True, err=True)
        run(act(True))


async def change(
    client: OperatorClient, question: OperatorMessage, tell_plan: Callable[[], Awaitable[None]]
) -> None:
    """Ask for a change; where it is refused since it costs too much, tell all that it would do.

    Raises: CommandError.
    """
    try:
        await ask_over(client, question, Done)
    except RefusedError as error:
        if error.reason in COSTLY:
            await tell_plan()
        raise


async def check_need(
    client: OperatorClient, agents: Iterable[str], start_ns: int = 0, end_ns: int = 0
) -> None:
    """Raises: CommandError if these agents would not be given up without force."""
    question = ShowNeed(agents=tuple(agents), start_ns=start_ns, end_ns=end_ns)
    done = await ask_over(client, question, Done)
    if done.text:
        raise CommandError(f"{done.text}; it would be refused without --force")
