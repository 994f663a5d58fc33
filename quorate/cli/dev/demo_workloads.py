"""Run `quorate run` as a child process of the demo and stream its output."""

import asyncio
import contextlib
import sys

from rich.console import Console
from rich.text import Text

from quorate.cli.target import CommandError, Target

LINES_KEPT = 20  # The number of output lines kept for an error message.


class Workload:
    """One job: `count` instances of a shell command and their expected exit status."""

    def __init__(self, name: str, role: str, count: int, command: str, status: int) -> None:
        self.name = name
        self.count = count
        self._role = role
        self._command = command
        self._status = status
        self._lines: list[str] = []
        self._process: asyncio.subprocess.Process | None = None
        self._reading: asyncio.Task[None] | None = None

    async def start(self, target: Target, console: Console) -> None:
        """Start the job, and print its output prefixed with its name."""
        arguments = [
            *("--name", self.name, "--role", self._role, "--instances", str(self.count)),
            *("--cpus", "0.9"),
            *("--masters", ",".join(target.masters), "--credentials", target.credentials),
        ]
        shown = " ".join(arguments[:-4])
        console.print(Text(f"$ quorate run {shown} --shell -- …", "bold"))
        self._process = await asyncio.create_subprocess_exec(
            *(sys.executable, "-P", "-m", "schedulers.run", *arguments),
            *("--shell", "--", self._command),
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.STDOUT,
            start_new_session=True,
        )
        self._reading = asyncio.get_running_loop().create_task(self._show(console))

    async def finish(self, seconds_max: float) -> None:
        """Wait for the job to exit.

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
