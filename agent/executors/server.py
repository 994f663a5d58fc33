"""The executor server, which connects the agent's core to the executors in its containers."""

import asyncio
import hmac
import os
import socket
from collections.abc import Callable, Coroutine
from dataclasses import dataclass, field

import structlog

from agent.checkpoint import CheckpointLoop, submit
from agent.core.executors import ExecutorConnected, ExecutorDisconnected
from agent.core.state import State
from agent.executors.socket_auth import listen, make_key, token_of
from agent.executors.status_queue import StatusQueue
from agent.paths import Paths
from protocol.codecs.executor import decode_executor_message, encode_executor_message
from protocol.errors import Malformed, QuorateError, UnknownMessage
from protocol.messages.agent import PassedNote
from protocol.messages.executor import (
    ExecutorMessage,
    ExecutorNote,
    ExecutorStatus,
    ExecutorSubscribed,
    SubscribeExecutor,
)
from protocol.model.status_details import validate_details
from protocol.support.decision import Refused
from protocol.transport.streams import read_content

log = structlog.get_logger()

UNAUTHENTICATED_MAX = 4  # Unauthenticated connections per executor socket. Further ones wait.
HANDSHAKE_TIMEOUT_S = 10.0
HANDSHAKE_BYTES_MAX = 32 << 10  # The subscription lists all of the executor's tasks.
REJECTION_DELAY_S = (
    0.25  # A rejected connection holds its slot this long, which limits the retry rate.
)
# Rate limits for framework messages, so that one executor cannot saturate the agent or its
# connection to the master.
MESSAGE_INTERVAL_S, MESSAGE_BYTES_PER_S = 0.002, 16 << 20
UNSENT_BYTES_MAX = 16 << 20  # An executor with this much unread data is disconnected.


@dataclass(slots=True)
class _Endpoint:
    """The state shared by all connections to one executor's socket."""

    writer: asyncio.StreamWriter | None = None
    tasks: set[asyncio.Task[None]] = field(default_factory=set)  # Accept loop and handlers.
    unauthenticated: asyncio.Semaphore = field(
        default_factory=lambda: asyncio.Semaphore(UNAUTHENTICATED_MAX)
    )

    def work(
        self,
        work: Coroutine[object, object, None],
        connection: socket.socket | asyncio.StreamWriter,
    ) -> None:
        """Run `work` until it ends or the endpoint is closed, and then close the connection."""
        task = asyncio.get_running_loop().create_task(work)
        self.tasks.add(task)
        task.add_done_callback(self.tasks.discard)
        task.add_done_callback(lambda task: connection.close())


@dataclass(frozen=True, slots=True)
class _Client:
    """One accepted connection to an executor's socket."""

    launch: int
    endpoint: _Endpoint
    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter


class ExecutorServer:
    """Owns the sockets of this agent's executors. The owner sets `loop` before the first `open`."""

    loop: CheckpointLoop

    def __init__(self, paths: Paths) -> None:
        self.on_framework_message: Callable[[PassedNote], None] = lambda note: None
        self._paths = paths
        self._key = b""
        self._endpoints: dict[int, _Endpoint] = {}
        self._statuses: dict[int, StatusQueue] = {}  # A queue outlives its connections.

    def open(self, launch: int, sandbox: str) -> str:
        """Listen on the socket of an executor, and return the executor's token.

        Raises: OSError.
        """
        self._key = self._key or make_key(self._paths)
        if launch not in self._endpoints:
            found = os.stat(sandbox)
            listener = listen(sandbox, (found.st_uid, found.st_gid))
            endpoint = self._endpoints[launch] = _Endpoint()
            endpoint.work(self._accept(launch, endpoint, listener), listener)
        return token_of(self._key, launch)

    def recover(self, state: State) -> None:
        """Reopen the sockets of the executors that kept running while the agent was down.

        An executor can block the socket's path in its sandbox. It then cannot subscribe and is
        killed after the subscription timeout.
        """
        for launch in state.live.values():
            record = state.tasks[launch]
            if record.description.execution.is_executor and record.is_started:
                task_id = record.description.task_id
                sandbox = self._paths.sandbox(record.framework_id, task_id, launch)
                try:
                    self.open(launch, str(sandbox))
                except OSError as error:
                    log.warning(
                        "cannot accept executor connections", launch=launch, reason=str(error)
                    )

    def is_connected(self, launch: int) -> bool:
        """Return whether the executor is subscribed."""
        endpoint = self._endpoints.get(launch)
        return endpoint is not None and endpoint.writer is not None

    def send(self, launch: int, message: ExecutorMessage) -> None:
        """Send a message to an executor. The message is dropped if it is not connected."""
        endpoint = self._endpoints.get(launch)
        if endpoint is None or endpoint.writer is None:
            return
        if endpoint.writer.transport.get_write_buffer_size() > UNSENT_BYTES_MAX:
            log.warning("disconnecting an executor that does not read its messages", launch=launch)
            endpoint.writer.transport.abort()
            return
        endpoint.writer.write(encode_executor_message(message))

    def forward_message(self, launch: int, content: bytes) -> None:
        """Forward a framework message from the scheduler to an executor."""
        self.send(launch, ExecutorNote(content))

    def close(self, launch: int) -> None:
        """Close an executor's socket and connections, if there are any."""
        endpoint = self._endpoints.pop(launch, None)
        if endpoint is not None:
            for work in endpoint.tasks:
                work.cancel()
        if statuses := self._statuses.pop(launch, None):
            for work in statuses.workers:
                work.cancel()

    async def stop(self) -> None:
        """Close all sockets. The executors reconnect after the agent restarts."""
        tasks = [work for endpoint in self._endpoints.values() for work in endpoint.tasks]
        tasks += (work for statuses in self._statuses.values() for work in statuses.workers)
        for launch in tuple(self._endpoints):
            self.close(launch)
        if tasks:
            await asyncio.wait(tasks)

    async def _accept(self, launch: int, endpoint: _Endpoint, listener: socket.socket) -> None:
        """Accept connections while few are unauthenticated. The rest wait in the kernel's backlog.

        Any process in the container can connect, and this limit keeps a flood cheap for the agent.
        """
        while True:
            await endpoint.unauthenticated.acquire()
            try:
                connection, _ = await asyncio.get_running_loop().sock_accept(listener)
                reader, writer = await asyncio.open_unix_connection(sock=connection)
            except OSError as error:
                log.warning("cannot accept executor connections", launch=launch, reason=str(error))
                await asyncio.sleep(HANDSHAKE_TIMEOUT_S)
                endpoint.unauthenticated.release()
            else:
                endpoint.work(self._serve(_Client(launch, endpoint, reader, writer)), writer)

    async def _serve(self, client: _Client) -> None:
        """Serve one connection until it closes or violates the protocol."""
        try:
            if await self._admit(client):
                await self._listen(client.launch, client.reader)
        except (Malformed, asyncio.IncompleteReadError, TimeoutError) as error:
            log.warning("executor connection dropped", launch=client.launch, reason=str(error))
        except (OSError, QuorateError, asyncio.CancelledError):
            pass  # The executor disconnected, or the agent is stopping.
        finally:
            if client.endpoint.writer is client.writer:
                client.endpoint.writer = None
                self.loop.submit(ExecutorDisconnected(client.launch))

    async def _admit(self, client: _Client) -> bool:
        """Run the handshake and return whether it succeeded. A failure frees its slot late."""
        is_admitted, unauthenticated = False, client.endpoint.unauthenticated
        try:
            is_admitted = await self._handshake(client)
        finally:
            if is_admitted:
                unauthenticated.release()
            else:
                asyncio.get_running_loop().call_later(REJECTION_DELAY_S, unauthenticated.release)
        return is_admitted

    async def _handshake(self, client: _Client) -> bool:
        """Accept a subscription. Return False if the start is not recorded yet; it is retried."""
        launch, endpoint = client.launch, client.endpoint
        async with asyncio.timeout(HANDSHAKE_TIMEOUT_S):
            message = decode_executor_message(
                await read_content(client.reader, HANDSHAKE_BYTES_MAX)
            )
        if not isinstance(message, SubscribeExecutor):
            raise UnknownMessage("the first message is not a subscription")
        if not hmac.compare_digest(message.token.encode(), token_of(self._key, launch).encode()):
            raise Malformed("invalid executor token")
        record = self.loop.state.tasks.get(launch)
        if record is None or not record.is_started:
            return False
        if endpoint.writer is not None:
            endpoint.writer.close()
        endpoint.writer = client.writer
        names = (self.loop.state.agent_id, record.framework_id, record.description.task_id)
        self.send(launch, ExecutorSubscribed(*names, record.description.execution.data))
        log.info("executor subscribed", launch=launch, tasks=len(message.launches))
        reply = await submit(self.loop, ExecutorConnected(launch, message.launches))
        return not isinstance(reply, Refused)

    async def _listen(self, launch: int, reader: asyncio.StreamReader) -> None:
        if launch not in self._statuses:
            self._statuses[launch] = StatusQueue(self.loop, launch)
        statuses = self._statuses[launch]
        while content := await read_content(reader):
            message = decode_executor_message(content)
            if isinstance(message, ExecutorStatus):
                if error := validate_details(message):
                    raise Malformed(error)
                await statuses.put(message)
            elif isinstance(message, ExecutorNote):
                if record := self.loop.state.tasks.get(launch):
                    names = (record.framework_id, record.description.task_id)
                    self.on_framework_message(PassedNote(*names, message.content))
                await asyncio.sleep(max(MESSAGE_INTERVAL_S, len(content) / MESSAGE_BYTES_PER_S))
            else:
                raise UnknownMessage(f"{type(message).__name__} from an executor")
