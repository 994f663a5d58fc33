"""Runs TCP, HTTP and command checks inside the namespaces of running tasks."""

import asyncio
import errno
import os
import socket
import ssl
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from weakref import WeakValueDictionary

import structlog

from agent.containerizer.exec_helper import LAUNCHER
from agent.containerizer.exec_request import ExecRequest
from agent.containerizer.interface import Containerizer, ExecHandle, LaunchFailed
from agent.containerizer.linux.namespaces import join_namespaces
from agent.core.state import TaskRecord, timeout_of
from agent.metrics_hooks import AgentHooks
from protocol.errors import Unavailable
from protocol.messages.values import Check, CheckKind
from protocol.model.port_mappings import find_published

log = structlog.get_logger()

# Limits on concurrent checks. A timeout may be a day long, so one framework gets only a part.
CHECKS_MAX, OF_FRAMEWORK_MAX = 256, 64
# Minimum pauses between checks. Their cost falls on the agent and not on the task's resources.
PORT_PAUSE_S, COMMAND_PAUSE_S = 0.005, 0.05
BEGIN_S_MAX = 60.0  # Time for starting a command. It does not count toward the check's timeout.
# These errors mean that the agent or the host ran out of a resource. They do not fail the check.
EXHAUSTION_ERRNOS = (errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.ENOBUFS, errno.EADDRNOTAVAIL)
LINE_BYTES_MAX = 4096  # Limit for the HTTP status line.
READ_BYTES_MAX = 65536
TAIL_BYTES_MAX = 200  # The tail of a command's output that goes into the error message.
LOOPBACK = "127.0.0.1"
CLONE_NEWNET = 0x40000000


class CheckRunner:
    """Runs checks. A result is an error message, or "" if the check passed.

    Checks wait until the owner calls `open`. During recovery, a healthy task whose container is not
    adopted yet would otherwise fail them. `find_host` returns the agent's advertised host.
    """

    def __init__(
        self,
        containerizer: Containerizer,
        hooks: AgentHooks,
        find_host: Callable[[], str] = lambda: LOOPBACK,
    ) -> None:
        self._containerizer = containerizer
        self._find_host = find_host
        self._hooks = hooks
        self._opened = asyncio.Event()
        self._running: set[tuple[int, int]] = set()
        self._free = asyncio.Semaphore(CHECKS_MAX)
        self._frameworks: WeakValueDictionary[str, asyncio.Semaphore] = WeakValueDictionary()
        self._next = asyncio.Lock()
        self._thread = ThreadPoolExecutor(1, "check")  # The default pool may be busy with file I/O.
        self._tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self._tls.check_hostname = False  # The check tests liveness, not the task's certificate.
        self._tls.verify_mode = ssl.CERT_NONE

    def open(self) -> None:
        """Allow checks to run. Call this after all containers are adopted."""
        self._opened.set()

    async def run(self, record: TaskRecord, index: int) -> str | None:
        """Run one check of a task, and return the error message or "" if it passed.

        Return None if the check is already running, or could not run for a reason outside the task.
        """
        key = (record.launch, index)
        if key in self._running:
            return None
        self._running.add(key)
        framework_slots = self._frameworks.setdefault(
            record.framework_id, asyncio.Semaphore(OF_FRAMEWORK_MAX)
        )
        try:
            await self._opened.wait()
            async with framework_slots, self._free:
                check = record.description.checks[index]
                await self._rate_limit(check)
                return await self._run_check(record, check)
        except Unavailable as error:
            log.warning("cannot run a task's check", launch=key[0], reason=str(error))
            self._hooks.check_lost()
            return None
        finally:
            self._running.remove(key)

    async def _rate_limit(self, check: Check) -> None:
        """Wait until the pause after the previous check is over."""
        pause_s = COMMAND_PAUSE_S if check.kind is CheckKind.COMMAND else PORT_PAUSE_S
        await self._next.acquire()
        asyncio.get_running_loop().call_later(pause_s, self._next.release)

    async def _run_check(self, record: TaskRecord, check: Check) -> str:
        """Run the check.

        Raises: Unavailable if it could not run for a reason outside the task.
        """
        timeout_s = timeout_of(check) / 1e9
        try:
            if check.kind is CheckKind.COMMAND:
                return await self._check_command(record, check, timeout_s)
            return await self._check_port(record, check, timeout_s)
        except TimeoutError:
            return f"no response within {timeout_s:g} s"
        except (OSError, asyncio.LimitOverrunError, ValueError) as error:
            text = getattr(error, "strerror", None) or str(error) or type(error).__name__
            if isinstance(error, OSError) and error.errno in EXHAUSTION_ERRNOS:
                raise Unavailable(text) from None
            return text

    async def _check_port(self, record: TaskRecord, check: Check, timeout_s: float) -> str:
        port = check.port or _first_port(record)
        if not port:
            return "the task has no port"
        loop, pid = asyncio.get_running_loop(), record.newest.pid
        connection = await loop.run_in_executor(self._thread, open_socket, pid)
        async with asyncio.timeout(timeout_s):
            try:
                await _connect(connection, (LOOPBACK, port))
            except ConnectionRefusedError:
                if (advertised := await self._connect_advertised(pid, port)) is None:
                    raise
                connection = advertised
            if check.kind is not CheckKind.TCP:
                return await self._check_http(connection, check, port)
        connection.close()
        return ""

    async def _connect_advertised(self, pid: int, port: int) -> socket.socket | None:
        """Connect to a task that listens only on the agent's advertised host, or return None.

        Only addresses in the task's own network are tried, so a check never leaves the machine.
        """
        loop, host = asyncio.get_running_loop(), self._find_host()
        if host == LOOPBACK:
            return None
        try:
            found = await loop.getaddrinfo(host, port, type=socket.SOCK_STREAM)
        except socket.gaierror:
            return None
        for family, *_, address in found:
            try:
                connection = await loop.run_in_executor(self._thread, open_socket, pid, family)
                if _bind_or_close(connection, address):
                    await _connect(connection, address)
                    return connection
            except OSError as error:
                if error.errno in EXHAUSTION_ERRNOS:
                    raise
        return None

    async def _check_command(self, record: TaskRecord, check: Check, timeout_s: float) -> str:
        """Run a command check. Its timeout starts when the command starts."""
        try:
            async with asyncio.timeout(BEGIN_S_MAX):
                entry = ExecRequest([*check.command], {})
                handle = await self._containerizer.enter(str(record.launch), entry)
        except TimeoutError:
            raise Unavailable(f"the command did not start within {BEGIN_S_MAX:g} s") from None
        if isinstance(handle, LaunchFailed):
            if handle.step == LAUNCHER:
                raise Unavailable(handle.text)
            return handle.text
        try:
            handle.close_input()
            last = OutputTail(handle)
            async with asyncio.timeout(timeout_s):
                code = os.waitstatus_to_exitcode(await handle.ended)
            return "" if code == 0 else last.describe(code)
        finally:
            handle.close()

    async def _check_http(self, connection: socket.socket, check: Check, port: int) -> str:
        """Send an HTTP GET over a connected socket, and close the socket."""
        tls = self._tls if check.kind is CheckKind.HTTPS else None
        reader, writer = await asyncio.open_connection(
            sock=connection,
            limit=LINE_BYTES_MAX,
            ssl=tls,
            server_hostname="localhost" if tls else None,
        )
        try:
            writer.write(
                f"GET {check.path or '/'} HTTP/1.1\r\nHost: localhost:{port}\r\n"
                "User-Agent: quorate\r\nAccept: */*\r\nConnection: close\r\n\r\n".encode()
            )
            line = await reader.readline()
        finally:
            writer.transport.abort()  # A TLS shutdown could wait 30 s for the peer.
        words = line.decode("latin-1").split()
        if len(words) < 2 or not words[0].startswith("HTTP/") or not words[1].isdecimal():
            return "the response is not HTTP"
        return "" if 200 <= int(words[1]) < 400 else f"HTTP status {words[1]}"


class OutputTail:
    """Drains a command's output so that the command never blocks, and keeps the last bytes."""

    def __init__(self, handle: ExecHandle) -> None:
        self._handle = handle
        self._tail = b""
        for output in handle.outputs.values():
            asyncio.get_running_loop().add_reader(output, self._read, output)

    def describe(self, code: int) -> str:
        """Return the command's exit status and the tail of its output."""
        for output in self._handle.outputs.values():
            self._read(output)
        text = f"exit status {code}" if code > 0 else f"ended by signal {-code}"
        words = self._tail.decode(errors="replace").split()
        return f"{text}: {' '.join(words)}" if words else text

    def _read(self, output: int) -> None:
        try:
            content = os.read(output, READ_BYTES_MAX)
        except OSError:
            return
        self._tail = (self._tail + content)[-TAIL_BYTES_MAX:]
        if not content:
            asyncio.get_running_loop().remove_reader(output)


def open_socket(pid: int, family: int = socket.AF_INET) -> socket.socket:
    """Create a socket in the network namespace of a process. Any thread may use the socket.

    Raises: OSError.
    """
    ours, theirs = (os.stat(f"/proc/{each}/ns/net").st_ino for each in ("self", pid))
    if ours == theirs:
        return _make_socket(family)
    with open("/proc/thread-self/ns/net") as back, open(f"/proc/{pid}/ns/net") as inside:
        join_namespaces(inside.fileno(), CLONE_NEWNET)  # Affects only this thread.
        try:
            return _make_socket(family)
        finally:
            join_namespaces(back.fileno(), CLONE_NEWNET)


def _make_socket(family: int) -> socket.socket:
    connection = socket.socket(family, socket.SOCK_STREAM | socket.SOCK_CLOEXEC)
    connection.setblocking(False)
    return connection


def _bind_or_close(connection: socket.socket, address: tuple[Any, ...]) -> bool:
    """Make the address's host the socket's source. That fails unless the host is local."""
    try:
        connection.setsockopt(socket.IPPROTO_IP, socket.IP_BIND_ADDRESS_NO_PORT, 1)
        connection.bind((address[0], 0, *address[2:]))
    except OSError:
        connection.close()
        return False
    return True


async def _connect(connection: socket.socket, address: tuple[Any, ...]) -> None:
    """Connect the socket, or close it. Raises: OSError."""
    try:
        await asyncio.get_running_loop().sock_connect(connection, address)
    except BaseException:
        connection.close()
        raise


def _first_port(record: TaskRecord) -> int:
    description = record.description
    ports = find_published(description.container.network, description.resources, 1)
    return ports[0].number if ports else 0
