"""Runs an MPI job: connects its nodes, relays its streams, and ends it at the first failure."""

import asyncio
import contextlib
import signal
from collections.abc import AsyncIterable, AsyncIterator, Callable, Coroutine
from functools import partial
from typing import Any

from protocol.errors import Denied, QuorateError
from protocol.messages.values import TaskState, TaskStatus
from protocol.model.task import is_ended
from schedulers.driver import Driver
from schedulers.identity import Framework
from schedulers.input import TaskInput
from schedulers.mpi.job import MpiJob, Node
from schedulers.mpi.outcome import Failure, Outcome
from schedulers.mpi.scheduler import MpiScheduler
from schedulers.mpi.scripts import EVENTS, host_names
from schedulers.mpi.waiting import watch_wait
from schedulers.output import TaskOutput
from schedulers.task_io.log_follower import write_stderr, write_stdout

FLUSH_S = 3.0  # After a failure, mpiexec has this long to print its output and to exit.
KILL_S = 30.0  # The wait for the terminal statuses of killed tasks.
SEND_ATTEMPTS = 3
BROKEN_PIPE = 128 + signal.SIGPIPE


class MpiRunner:
    """Runs one job. `stdin` is the input of rank 0, and `warn` prints a message for the user."""

    def __init__(
        self,
        job: MpiJob,
        framework: Framework,
        stdin: AsyncIterable[bytes],
        warn: Callable[[str], None],
    ) -> None:
        """Raises: ValueError if an address or the credentials are not valid."""
        self._job, self._framework, self._stdin, self._warn = job, framework, stdin, warn
        self._scheduler = MpiScheduler(job, self)
        self._driver = Driver(framework, self._scheduler)
        self._output, self._input = TaskOutput(framework, warn), TaskInput(framework)
        self._outcome = Outcome()
        self._statuses: dict[Node, TaskStatus] = {}
        self._readers: dict[Node, list[asyncio.Task[str]]] = {}
        self._background: list[asyncio.Task[None]] = []
        self._has_changed = asyncio.Event()
        self._is_over = asyncio.Event()

    async def run(self, timeout_s: float = 0) -> Failure:
        """Run the job, and return its result once its tasks have ended.

        `timeout_s` limits the wait for resources, unless it is 0.
        """
        loop = asyncio.get_running_loop()
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            loop.add_signal_handler(number, self._interrupt, number)
        driving = asyncio.create_task(self._driver.run())
        driving.add_done_callback(lambda _: self._is_over.set())
        self._start(self._watch_wait(timeout_s))
        try:
            await self._is_over.wait()
            stopping = asyncio.create_task(self._stop_nodes())
            await asyncio.wait((stopping, driving), return_when=asyncio.FIRST_COMPLETED)
            stopping.cancel()
            self._driver.stop()
            with contextlib.suppress(Denied):  # The scheduler has reported the reason.
                await driving
        finally:
            for each in self._background:
                each.cancel()
            await asyncio.gather(*self._background, return_exceptions=True)
            await self._output.close()
            await self._input.close()
        return self._outcome.result

    def changed(self, node: Node, status: TaskStatus) -> None:
        """Read the streams of a node that has started, and end the job if it has failed."""
        before = self._statuses.get(node)
        if before is not None and _is_down(before):
            return
        self._statuses[node] = status
        self._has_changed.set()
        is_first = node is self._scheduler.nodes[0]
        if status.pid and node not in self._readers:
            self._follow(node, status, is_first=is_first)
        self._output.updated(status)
        if not _is_down(status):
            return
        self._outcome.add_status(node, status, is_first=is_first)
        if is_first or self._outcome.outside:
            self._is_over.set()
        elif status.state != TaskState.FINISHED:
            self._end_soon()

    def abort(self, text: str, status: int = 1) -> None:
        """End the job at once."""
        if not self._is_over.is_set():
            self._outcome.outside.append(Failure(status, text))
            self._is_over.set()

    def _interrupt(self, number: int) -> None:
        if self._is_over.is_set():
            self._driver.stop(failover=True)  # The masters kill the remaining tasks.
        self.abort("", 128 + number)

    def _end_soon(self) -> None:
        asyncio.get_running_loop().call_later(FLUSH_S, self._is_over.set)

    def _start(self, work: Coroutine[Any, Any, None]) -> None:
        self._background.append(asyncio.create_task(work))

    async def _watch_wait(self, timeout_s: float) -> None:
        def is_launched() -> bool:
            return bool(self._statuses)

        if text := await watch_wait(
            self._job, self._framework, self._driver, is_launched, timeout_s, self._warn
        ):
            self.abort(text)

    def _follow(self, node: Node, status: TaskStatus, *, is_first: bool) -> None:
        loop = asyncio.get_running_loop()

        def take_events(lines: bytes) -> None:
            loop.call_soon_threadsafe(self._handle_events, node, lines)

        readers = self._readers[node] = [
            self._output.follow(status, take_events, EVENTS, prefix=b" "),  # For whole lines.
            self._output.follow(status, write_stderr, "stderr"),
        ]
        if is_first:
            readers.append(self._output.follow(status, write_stdout))
            self._start(self._send_stdin(node))
        for reader in readers:
            reader.add_done_callback(self._check_reader)

    def _check_reader(self, reader: asyncio.Task[str]) -> None:
        error = None if reader.cancelled() else reader.exception()
        if isinstance(error, BrokenPipeError):
            self.abort("", BROKEN_PIPE)
        elif error is not None:
            self._outcome.outside.append(Failure(1, f"cannot write the output: {error}"))
            self._is_over.set()

    def _handle_events(self, node: Node, lines: bytes) -> None:
        nodes = self._scheduler.nodes
        for line in lines.decode(errors="replace").splitlines():
            kind, _, text = line.strip().partition(" ")
            if kind != "launch":
                # The signal that ends the job also makes its ranks fail.
                if not self._outcome.outside:
                    self._outcome.add_event(node, kind, text)
                self._end_soon()
                continue
            host, _, command = text.partition(" ")
            if target := dict(zip(host_names(nodes), nodes, strict=True)).get(host):
                self._start(self._send_command(target, command))
            else:
                self.abort(f"mpiexec asked for host {host}, which is not part of the job")

    async def _send_stdin(self, node: Node) -> None:
        """Send the input of rank 0. The job continues without it, such as if the agent restarts."""
        if error := await self._send(node, self._stdin):
            self._warn(f"rank 0 gets no further input: {error}")
            await self._send(node, _once(b""))

    async def _send_command(self, node: Node, command: str) -> None:
        """Send the command of a node's daemon. A retry is safe, because the node reads one line."""
        for _ in range(SEND_ATTEMPTS):
            if not (error := await self._send(node, _once(f"{command}\n".encode()))):
                return
        self.abort(f"cannot send its command to task {node.task_id}: {error}")

    async def _send(self, node: Node, chunks: AsyncIterable[bytes]) -> str:
        """Send a node's input as soon as it runs, and return the error if that fails."""
        await self._until(partial(self._has_started, node))
        try:
            await self._input.send(self._statuses[node], node.address, chunks)
        except QuorateError as error:
            # The node may have failed, and its status then has the better explanation.
            await asyncio.sleep(FLUSH_S)
            return "" if _is_down(self._statuses[node]) else str(error)
        return ""

    def _has_started(self, node: Node) -> bool:
        return node in self._statuses and self._statuses[node].state == TaskState.RUNNING

    async def _until(self, condition: Callable[[], bool]) -> None:
        while not condition():
            self._has_changed.clear()
            await self._has_changed.wait()

    async def _stop_nodes(self) -> None:
        """Kill the tasks that still run, and copy the remaining output."""
        if not self._statuses:
            return

        def live() -> list[str]:
            down = {node for node, status in self._statuses.items() if _is_down(status)}
            return [node.task_id for node in self._scheduler.nodes if node not in down]

        if live():
            self._driver.kill(live())
        try:
            await asyncio.wait_for(self._until(lambda: not live()), KILL_S)
        except TimeoutError:
            self._warn(f"{', '.join(live())} did not end in time; the masters keep killing them")
        ended = [node for node in self._readers if is_ended(self._statuses[node].state)]
        readers = [reader for node in ended for reader in self._readers[node]]
        for missing in await asyncio.gather(*readers, return_exceptions=True):
            if isinstance(missing, str) and missing and not missing.startswith(EVENTS):
                self._warn(f"not all output could be read: {missing}; try `quorate task logs`")


def _is_down(status: TaskStatus) -> bool:
    return is_ended(status.state) or status.state == TaskState.UNREACHABLE


async def _once(content: bytes) -> AsyncIterator[bytes]:
    yield content
