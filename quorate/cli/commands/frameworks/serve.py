"""Run one replica of a framework's scheduler in the foreground."""

import asyncio
import contextlib
from collections.abc import Callable, Coroutine, Sequence
from typing import Any, TypeVar

import uvloop

from observability import logs
from protocol.errors import Denied
from protocol.support.stop_signals import handle_stop_signals
from quorate.cli.commands.frameworks.options import ServeOptions
from quorate.cli.target import CommandError, MisuseError
from rlog.client import Refusal
from schedulers.identity import Framework, load_secrets
from schedulers.sdk import DeclarativeScheduler, Replica, Term
from schedulers.sdk.http import LocalRoute, Route, listen, serve_replica

S = TypeVar("S", bound=DeclarativeScheduler)


def run_scheduler(
    options: ServeOptions,
    make_scheduler: Callable[[Term], S],
    routes: Sequence[Route[S] | LocalRoute[S]],
    *companions: Callable[[Replica[S]], Coroutine[Any, Any, None]],
) -> None:
    """Serve until SIGTERM or SIGINT. Tasks keep running afterwards.

    Each companion runs beside the replica, whether it leads or not. Its exception ends the process.
    Raises: CommandError, OSError.
    """
    logs.configure(options.log_format)
    try:
        uvloop.run(_serve(options, make_scheduler, routes, companions))
    except (Denied, Refusal) as error:
        message = f"the masters refused the scheduler {options.name}: {error}"
        if isinstance(error, Refusal) and error.reason == "OTHER_OWNER":
            message += "; pass the owner as --principal, or choose another --name"
        raise CommandError(message) from None


async def _serve(
    options: ServeOptions,
    make_scheduler: Callable[[Term], S],
    routes: Sequence[Route[S] | LocalRoute[S]],
    companions: Sequence[Callable[[Replica[S]], Coroutine[Any, Any, None]]],
) -> None:
    target = options.target
    try:
        framework = Framework(
            options.name,
            ",".join(target.masters),
            options.roles,
            principal=options.principal,
            credentials=load_secrets(target.credentials, is_insecure=target.is_insecure),
        )
        listener = listen(options.listen, options.advertise)
        replica = Replica(
            framework, make_scheduler, address=listener.address, lease_s=options.lease_s
        )
    except ValueError as error:
        raise MisuseError(str(error)) from None
    stop = asyncio.Event()
    handle_stop_signals(lambda _: stop.set())
    serving = serve_replica(replica, routes, listener, authenticates=options.authenticates)
    coroutines = (serving, stop.wait(), *(each(replica) for each in companions))
    tasks = [asyncio.ensure_future(each) for each in coroutines]
    await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    for task in tasks:
        task.cancel()
    await asyncio.wait(tasks)
    for task in tasks:
        with contextlib.suppress(asyncio.CancelledError):
            task.result()
