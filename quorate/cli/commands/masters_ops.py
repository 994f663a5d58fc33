"""Implementation of the membership and leadership commands, which is imported lazily."""

import asyncio
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from rich.console import Console
from rich.progress import BarColumn, Progress, TextColumn, TimeElapsedColumn

from protocol.errors import Unavailable
from protocol.messages.operator import (
    AddMaster,
    Done,
    Failed,
    ListMasters,
    Masters,
    MasterView,
    OperatorMessage,
    PromoteMaster,
    RemoveMaster,
    TransferLeadership,
)
from protocol.support.stdout import print_line
from protocol.support.text import count_of
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import connect, run, send_over
from quorate.cli.target import CommandError, Target

POLL_S = 0.2
CHANGE_S_MAX = 20.0  # A change may have to wait for an election and for the previous change.
CONNECT_S_MAX = 5.0  # The leader connects to a new member immediately and retries within this time.
TRANSFER_NOTE = " after transferring leadership"
TRANSIENT_REASONS = ("LAGGING", "SILENT")  # These refusals may succeed on a retry.


def add_master(target: Target, address: str) -> None:
    """Add a learner. Raises: CommandError."""

    async def work() -> None:
        client = await connect(target)
        try:
            await _add(client, address)
            print_line(
                f"{address}: added; when it has caught up, run: quorate master promote {address}"
            )
            await _warn_if_unreachable(client, address)
        finally:
            await client.close()

    run(work())


def promote_master(target: Target, address: str, wait_s: float) -> None:
    """Promote a learner to a voter once it has caught up. Raises: CommandError."""

    async def work() -> None:
        client = await connect(target)
        try:
            await _promote(client, address, wait_s)
        finally:
            await client.close()
        print_line(f"{address}: promoted to voter")

    run(work())


def remove_master(target: Target, address: str) -> None:
    """Remove a voter or a learner. Raises: CommandError."""

    async def work() -> None:
        client = await connect(target)
        try:
            await _remove(client, address)
        finally:
            await client.close()
        print_line(f"{address}: removed; stop it now, and never restart it with its old --peers")

    run(work())


def plan_removal(target: Target, address: str) -> None:
    """Print the effect of removing a master. Raises: CommandError if it would be refused."""

    async def work() -> None:
        client = await connect(target)
        try:
            view = await _find(client, address)
            await _ask(client, RemoveMaster(address=address, plan=True))
            views = (await send_over(client, ListMasters(), Masters)).masters
        finally:
            await client.close()
        left = [each for each in views if each.member == "voter" and each.address != address]
        unresponsive = sum(not each.is_reachable for each in left)
        fatal = (len(left) + 1) // 2  # This many failed voters leave no quorum.
        now = f" ({unresponsive} already unreachable)" if unresponsive else ""
        print_line(
            f"{address}: would be removed{TRANSFER_NOTE if view.role == 'leader' else ''}; "
            f"{count_of(len(left), 'voter')} would remain, and quorum would be lost if {fatal} of "
            f"them {'fails' if fatal == 1 else 'fail'}{now}"
        )

    run(work())


def replace_master(target: Target, old: str, new: str, wait_s: float) -> None:
    """Add and promote a new master, then remove the old one. Raises: CommandError."""

    async def work() -> None:
        client = await connect(target)
        try:
            await _find(client, old)
            await _add(client, new)
            print_line(f"{new}: added")
            await _promote(client, new, wait_s)
            print_line(f"{new}: promoted to voter")
            await _remove(client, old)
        finally:
            await client.close()
        print_line(f"{old}: removed; stop it if it still runs")

    run(work())


def transfer_leadership(target: Target, address: str) -> None:
    """Transfer leadership to a voter. Raises: CommandError."""

    async def work() -> None:
        client = await connect(target)
        try:
            await _ask(client, TransferLeadership(address=address))
        finally:
            await client.close()
        print_line(f"{address}: is now the leader")

    run(work())


# The following steps may be repeated: a change that is already made is not an error.


async def _add(client: OperatorClient, address: str) -> None:
    await _ask(client, AddMaster(address=address))


async def _warn_if_unreachable(client: OperatorClient, address: str) -> None:
    """Warn, with the reason, if the leader cannot connect to a new member within a few seconds."""
    until_s = time.monotonic() + CONNECT_S_MAX
    with suppress(Unavailable):  # The member has been added even if the leader has since failed.
        while not (view := await _find(client, address)).is_reachable:
            if time.monotonic() >= until_s:
                trouble = view.trouble or "no response"
                print_line(f"{address}: not yet reachable from the leader: {trouble}", sys.stderr)
                return
            await asyncio.sleep(POLL_S)


async def _promote(client: OperatorClient, address: str, wait_s: float) -> None:
    """Promote a learner, retrying transient refusals for up to `wait_s`."""
    until_s = time.monotonic() + wait_s
    with _progress(address) as report_lag:
        while True:
            answer = await client.ask(PromoteMaster(address=address), CHANGE_S_MAX)
            if not isinstance(answer, Failed):
                return
            if answer.reason not in TRANSIENT_REASONS or time.monotonic() >= until_s:
                raise CommandError(answer.text or answer.reason)
            view = await _find(client, address)
            report_lag(view.lag, answer.text)
            await asyncio.sleep(POLL_S)


async def _remove(client: OperatorClient, address: str) -> None:
    await _find(client, address)
    await _ask(client, RemoveMaster(address=address))


async def _find(client: OperatorClient, address: str) -> MasterView:
    """Return the leader's view of a member. Raises: CommandError if there is no such member."""
    views = (await send_over(client, ListMasters(), Masters)).masters
    for view in views:
        if view.address == address and view.member:
            return view
    names = ", ".join(view.address for view in views if view.member)
    raise CommandError(f"no master {address}; the masters are {names}")


async def _ask(client: OperatorClient, request: OperatorMessage) -> None:
    answer = await client.ask(request, CHANGE_S_MAX)
    if isinstance(answer, Failed):
        raise CommandError(answer.text or answer.reason)
    if not isinstance(answer, Done):
        raise CommandError(f"unexpected response {type(answer).__name__}")


class _Lag:
    """Shows a master's catch-up progress: a bar on a terminal, and plain lines otherwise."""

    def __init__(self, address: str, progress: Progress) -> None:
        self._progress = progress
        self._task = progress.add_task(address, total=None, lag="")
        self._first: int | None = None
        self._printed = ""

    def __call__(self, lag: int, text: str) -> None:
        self._first = max(lag, self._first or 0)
        done = self._first - lag
        self._progress.update(self._task, total=self._first, completed=done, lag=f"{lag} behind")
        if not self._progress.console.is_terminal and text != self._printed:
            self._printed = text
            print_line(f"waiting: {text}", sys.stderr)


@contextmanager
def _progress(address: str) -> Iterator[_Lag]:
    console = Console(stderr=True)
    columns = ("{task.description}", BarColumn(), TextColumn("{task.fields[lag]}"))
    bar = Progress(
        *columns,
        TimeElapsedColumn(),
        console=console,
        transient=True,
        disable=not console.is_terminal,
    )
    with bar as progress:
        yield _Lag(address, progress)
