"""Remarks: how far work has come; it is done to its end whether anybody reads them or not."""

import asyncio
import contextlib
import select
import sys
from collections.abc import Coroutine
from typing import Any, TextIO

LOOK_S = 0.25  # between two looks whether somebody reads on


def say(line: str, stream: TextIO | None = None) -> None:
    """Write a line to stdout, or to another stream."""
    stream = stream or sys.stdout
    with contextlib.suppress(BrokenPipeError):
        stream.write(f"{line}\n")
        stream.flush()


def check_reader() -> None:
    """For who waits for something to write. Raises: BrokenPipeError once nobody reads stdout."""
    poll = select.poll()
    poll.register(1, 0)
    if poll.poll(0):
        raise BrokenPipeError


async def do_while_read(work: Coroutine[Any, Any, None]) -> None:
    """Do what prints whatever comes. Raises: BrokenPipeError once nobody reads stdout."""
    working = asyncio.create_task(work)
    try:
        while not working.done():
            check_reader()
            await asyncio.wait([working], timeout=LOOK_S)
        working.result()
    finally:
        working.cancel()
