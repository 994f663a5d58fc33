"""Run a `quorate` command as a child process of the demo and stream its output."""

import asyncio
import contextlib
import os
import sys
from collections.abc import Sequence

from rich.console import Console
from rich.text import Text

from quorate.cli.dev.cluster import EmbeddedCluster
from quorate.cli.target import CommandError

LINES_KEPT = 20  # The number of output lines kept for an error message.


class Workload:
    """One `quorate` command and its expected exit status."""

    def __init__(self, name: str, arguments: Sequence[str], status: int = 0) -> None:
        self.name = name
        self._arguments = arguments
        self._status = status
        self._lines: list[str] = []
        self._process: asyncio.subprocess.Process | None = None
        self._reading: asyncio.Task[None] | None = None

    @property
    def has_output(self) -> bool:
        """Whether the command has printed a line."""
        return bool(self._lines)

    async def start(self, cluster: EmbeddedCluster, console: Console) -> None:
        """Start the command in the cluster's directory, and print its output after its name."""
        shown, *command = " ".join(self._arguments).split(" -- ", 1)
        console.print(Text(f"$ quorate {shown}{' -- …' if command else ''}", "bold"))
        target = {
            "QUORATE_MASTERS": ",".join(cluster.target.masters),
            "QUORATE_CREDENTIALS": cluster.target.credentials,
        }
        self._process = await asyncio.create_subprocess_exec(
            *(sys.executable, "-P", "-m", "quorate.cli", *self._arguments),
            env=os.environ | target,
            cwd=cluster.directory,
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.STDOUT,
            start_new_session=True,
        )
        self._reading = asyncio.get_running_loop().create_task(self._show(console))

    async def finish(self, seconds_max: float) -> None:
        """Wait for the command to exit.

        Raises: CommandError on a timeout or an unexpected exit status.
        """
        assert self._process is not None
        assert self._reading is not None
        try:
            async with asyncio.timeout(seconds_max):
                await self._reading
                status = await self._process.wait()
        except TimeoutError:
            raise CommandError(f"{self.name} has not ended in {seconds_max:.0f} s") from None
        if status != self._status:
            output = "\n".join(self._lines)
            raise CommandError(
                f"{self.name} ended with status {status} instead of {self._status}:\n{output}"
            )

    def stop(self) -> None:
        """Kill the process if it is running."""
        if self._process is not None and self._process.returncode is None:
            with contextlib.suppress(ProcessLookupError):
                self._process.kill()
        if self._reading is not None:
            self._reading.cancel()

    async def _show(self, console: Console) -> None:
        assert self._process is not None
        assert self._process.stdout is not None
        async for line in self._process.stdout:
            text = line.decode(errors="replace").rstrip()
            self._lines = [*self._lines[1 - LINES_KEPT :], text]
            console.print(Text(f"  {self.name} │ {text}"), no_wrap=True, overflow="ellipsis")


def shell_job(name: str, role: str, count: int, command: str, status: int = 0) -> Workload:
    """Return a `quorate run` of `count` instances of a shell command."""
    options = ("--name", name, "--role", role, "--instances", str(count), "--cpus", "0.9")
    return Workload(name, ("run", *options, "--shell", "--", command), status)
