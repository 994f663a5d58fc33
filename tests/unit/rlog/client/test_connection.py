"""A program with a client in it, and what that says by itself."""

import asyncio
import subprocess
import sys

import pytest

from rlog.client import Connection, connect

PROGRAM = """
import asyncio, structlog
from protocol.errors import TimedOut
from rlog.client import connect

async def main():
    async with connect("127.0.0.1:1", deadline_s=0.1) as log:
        try:
            await log.space("work").fetch("key")
        except TimedOut:
            print("the program's own line")

{}
asyncio.run(main())
"""


def run(preparation: str) -> tuple[str, str]:
    program = [sys.executable, "-c", PROGRAM.format(preparation)]
    done = subprocess.run(program, capture_output=True, text=True, timeout=60, check=True)
    return done.stdout, done.stderr


def test_program_that_configured_no_log_hears_warnings_on_stderr() -> None:
    assert run("") == (
        "the program's own line\n",
        "connection failed; retrying address=127.0.0.1:1 reason='connection refused'\n",
    )


def test_program_that_configured_the_standard_log_has_ours_there() -> None:
    _, heard = run("import logging; logging.basicConfig(format='%(name)s %(levelname)s')")
    assert heard == "quorate WARNING\n"


def test_program_that_configured_structlog_has_ours_there() -> None:
    said, heard = run("structlog.configure(processors=[structlog.processors.JSONRenderer()])")
    assert (said.count('"event": "connection failed; retrying"'), heard) == (1, "")


def test_connection_that_is_not_open_says_so_at_once() -> None:
    async def ask(log: Connection) -> None:
        space = log.space("work")
        with pytest.raises(RuntimeError, match="async with"):
            await space.names()
        with pytest.raises(RuntimeError, match="async with"):
            await space.store("key", b"")
        with pytest.raises(RuntimeError, match="async with"):
            await anext(space.watch())

    async def run() -> None:
        log = connect("127.0.0.1:1")
        await ask(log)
        async with log:
            pass
        await ask(log)

    asyncio.run(run())
