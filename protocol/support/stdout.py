"""Write to stdout and detect that its reader has gone, as in `quorate ... | head`."""

import asyncio
import contextlib
import select
import sys
from collections.abc import Coroutine
from typing import Any, TextIO

POLL_S = 0.25  # Interval between checks for a closed pipe.


def print_line(line: str, stream: TextIO | None = None) -> None:
    """Write and flush a line, ignoring a closed pipe so that the work in progress continues."""
    stream = stream or sys.stdout
    with contextlib.suppress(BrokenPipeError):
        stream.write(f"{line}\n")
        stream.flush()


def check_stdout_open() -> None:
    """Raise BrokenPipeError if stdout's reader has closed the pipe."""
    poll = select.poll()
    poll.register(1, 0)
    if poll.poll(0):
        raise BrokenPipeError


async def run_until_stdout_closes(work: Coroutine[Any, Any, None]) -> None:
    """Run a coroutine that streams output. Raises: BrokenPipeError when stdout is closed."""
    working = asyncio.create_task(work)
    try:
        while not working.done():
            check_stdout_open()
            await asyncio.wait([working], timeout=POLL_S)
        working.result()
    finally:
        working.cancel()
