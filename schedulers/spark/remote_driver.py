"""Control a driver that runs as a task, and copy its output to this process."""

import asyncio
import secrets
import sys
from collections.abc import Callable
from functools import partial

from protocol.messages.values import TaskState, TaskStatus
from protocol.parsing.addresses import parse_address
from schedulers import is_ended
from schedulers.ends import describe_end
from schedulers.matching import list_ports
from schedulers.output import TaskOutput
from schedulers.spark.errors import SparkError
from schedulers.spark.messages import LINE_BYTES_MAX, digest_of, read_lines
from schedulers.spark.scheduler import DriverTask
from schedulers.spark.tasks import TaskOptions, describe_driver, driver_demand
from schedulers.spark.upload import Upload
from schedulers.task_io.log_follower import write_stderr, write_stdout

CONNECT_TIMEOUT_S = 120.0  # The task listens after it has started Python and checked Java.
RETRY_S = 0.2


class RemoteDriver:
    """The counterpart of `DriverProcess` for cluster mode. The scheduler launches `task`."""

    def __init__(self, upload: Upload, options: TaskOptions, output: TaskOutput) -> None:
        """Raises: SparkError if a setting of the driver's size is invalid."""
        self._upload, self._output = upload, output
        self._token = secrets.token_hex(16).encode()
        self._writer: asyncio.StreamWriter | None = None
        settings = upload.submission.settings
        describe = partial(describe_driver, digest_of(self._token), settings, options=options)
        self.task = DriverTask(driver_demand(settings, options), describe)

    def send(self, line: bytes) -> None:
        if self._writer is not None and not self._writer.is_closing():
            self._writer.write(line)

    async def run(self, receive: Callable[[bytes], None]) -> int:
        """Return the driver's exit status. Raises: SparkError."""
        status = await self._next_status(TaskState.RUNNING)
        copies = []
        if status.state == TaskState.RUNNING or status.exit_code:
            copies.append(self._output.follow(status, write_stdout))
            copies.append(self._output.follow(status, write_stderr, "stderr"))
        if status.state == TaskState.RUNNING:
            status = await self._control_until_end(receive)
        if status.state == TaskState.UNREACHABLE:
            raise SparkError(f"the driver's agent {status.agent_id} is unreachable")
        await asyncio.gather(*copies)
        if status.state == TaskState.FINISHED:
            return 0
        if status.state != TaskState.FAILED or not status.exit_code:
            raise SparkError(f"the driver ended on agent {status.agent_id}: {describe_end(status)}")
        sys.stderr.write(f"quorate: the driver failed: {describe_end(status)}\n")
        return status.exit_code

    async def _next_status(self, *also: TaskState) -> TaskStatus:
        """Wait until the task has ended, is unreachable or has one of these states."""
        while True:
            status = await self.task.statuses.get()
            self._output.updated(status)
            if is_ended(status.state) or status.state in (TaskState.UNREACHABLE, *also):
                return status

    async def _control_until_end(self, receive: Callable[[bytes], None]) -> TaskStatus:
        control = asyncio.create_task(self._control(receive))
        ending = asyncio.create_task(self._next_status())
        try:
            await asyncio.wait([control, ending], return_when=asyncio.FIRST_COMPLETED)
            if control.done():
                control.result()
            return await ending
        finally:
            control.cancel()
            ending.cancel()

    async def _control(self, receive: Callable[[bytes], None]) -> None:
        reader, writer = await self._connect()
        try:
            writer.write(self._token + b"\n")
            await self._upload.send(writer)
            self._writer = writer
            async for line in read_lines(reader):
                receive(line)
        except ConnectionError:
            pass  # The task ends without its connection, and its output gives the reason.
        finally:
            writer.close()

    async def _connect(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        assert self.task.offer is not None and self.task.resources is not None
        host, port = parse_address(self.task.offer.address)[0], list_ports(self.task.resources)[0]
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT_S):
                while True:
                    try:
                        return await asyncio.open_connection(host, port, limit=LINE_BYTES_MAX)
                    except OSError:
                        await asyncio.sleep(RETRY_S)
        except TimeoutError:
            raise SparkError(
                f"cannot connect to the driver's task at {host}:{port}; this host must be able to "
                "reach the ports that agents give to tasks"
            ) from None
