"""Run Spark's driver as a child process, and exchange messages with the plugin in it."""

import asyncio
import os
import secrets
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import psutil

from schedulers.spark.arguments import Submission
from schedulers.spark.messages import LINE_BYTES_MAX, digest_of, presents_token, read_lines

STOP_GRACE_S = 15.0  # Spark's shutdown hooks write the event log and delete temporary files.


class DriverProcess:
    """Runs spark-submit in client mode, with this process's standard streams."""

    def __init__(self, home: Path, plugin: Path, submission: Submission) -> None:
        self._home, self._plugin, self._submission = home, plugin, submission
        self._token = secrets.token_hex(16)
        self._writer: asyncio.StreamWriter | None = None

    def send(self, line: bytes) -> None:
        """Send a line to the current SparkContext, if there is one."""
        if self._writer is not None and not self._writer.is_closing():
            self._writer.write(line)

    async def run(self, receive: Callable[[bytes], None]) -> int:
        """Return the driver's exit status. Cancelling the call stops the driver."""

        async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            try:
                if await presents_token(reader, digest_of(self._token.encode())):
                    self._writer = writer
                    async for line in read_lines(reader):
                        receive(line)
            except asyncio.CancelledError:
                pass  # asyncio would log the cancellation of a connection's task as an error.
            finally:
                writer.close()

        server = await asyncio.start_server(serve, "127.0.0.1", 0, limit=LINE_BYTES_MAX)
        try:
            environment = {"SPARK_HOME": str(self._home), "QUORATE_SPARK_TOKEN": self._token}
            process = await asyncio.create_subprocess_exec(
                self._home / "bin/spark-submit",
                *self._arguments(server.sockets[0].getsockname()[1]),
                env=os.environ | environment,
            )
            try:
                status = await process.wait()
            except asyncio.CancelledError:
                await _stop(process)
                raise
            return status if status >= 0 else 128 - status
        finally:
            server.close()

    def _arguments(self, port: int) -> list[str]:
        submission = self._submission
        own_path = submission.settings.get("spark.driver.extraClassPath")
        class_path = f"{self._plugin}:{own_path}" if own_path else str(self._plugin)
        overrides = {"spark.driver.extraClassPath": class_path, "spark.submit.deployMode": "client"}
        words = replace(submission, overrides=submission.overrides | overrides).words()
        return ["--master", f"spark-quorate://{port}", *words]


async def _stop(process: asyncio.subprocess.Process) -> None:
    """Stop the JVM and then its descendants, because a Python application can outlive it."""
    family = []
    with suppress(psutil.Error, ProcessLookupError, TimeoutError):
        parent = psutil.Process(process.pid)
        family = [parent, *parent.children(recursive=True)]
        process.terminate()
        await asyncio.wait_for(process.wait(), STOP_GRACE_S)
    for member in family:
        with suppress(psutil.Error):
            member.kill()
    await process.wait()
