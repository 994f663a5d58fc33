"""Start the gateway process of a master or an agent, restart it, and end it with the daemon."""

import asyncio
import contextlib
import ipaddress
import os
import socket
import subprocess
import sys
from collections.abc import AsyncIterator
from typing import IO, Protocol

import msgspec
import structlog

from protocol.parsing.addresses import parse_address
from protocol.security.tls_settings import TlsSettings
from protocol.support.reloading import reload_on_hangup
from protocol.support.settings import ConfigError

POLL_S = 0.25
RESTART_S_MAX = 30.0
STEADY_S = 10.0  # A gateway that ran this long is restarted without a delay.
STOP_S = 3.0

log = structlog.get_logger()


class GatewayConfig(Protocol):
    """The settings that masters and agents have for their gateways."""

    @property
    def http(self) -> str: ...
    @property
    def http_tls(self) -> TlsSettings: ...
    @property
    def http_tls_cert(self) -> str: ...
    @property
    def insecure(self) -> bool: ...
    @property
    def disable_tls(self) -> bool: ...


@contextlib.asynccontextmanager
async def supervising(
    module: str, listener: socket.socket, config: GatewayConfig, setup: object
) -> AsyncIterator[None]:
    """Keep the module running as a process, and pass it the listener and `setup` as JSON.

    The daemon owns the listening socket, so connections wait while the gateway restarts.
    """
    supervisor = _Supervisor(module, listener, setup)
    if config.http_tls.tls_cert or config.http_tls.tls_client_auth:
        reload_on_hangup(supervisor)
    running = asyncio.ensure_future(supervisor.run())
    try:
        yield
    finally:
        running.cancel()
        await asyncio.wait([running])


def uses_https(config: GatewayConfig) -> bool:
    """Return whether the gateway encrypts. It does so wherever secrets would cross the network."""
    if config.http_tls_cert or config.http_tls.tls_client_auth:
        return True
    host = parse_address(config.http)[0]
    try:
        is_loopback = ipaddress.ip_address(host).is_loopback
    except ValueError:
        is_loopback = host == "localhost"
    return not (is_loopback or config.insecure or config.disable_tls)


def listen(address: str, port_min: int = 1) -> socket.socket:
    """Raises: ConfigError if the address cannot be bound."""
    try:
        host, port = parse_address(address, port_min)
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        return socket.create_server((host, port), family=family)
    except ValueError as error:
        raise ConfigError(f"http: {error}") from None
    except OSError as error:
        reason = (error.strerror or str(error)).partition(" (while")[0]
        raise ConfigError(f"http: cannot listen on {address}: {reason}") from None


class _Supervisor:
    """Runs one gateway process after the other.

    A process reads the settings from the first line of its stdin, and reloads its certificate at
    each further line. It exits at the end of the stream, which also comes if the daemon is killed.
    """

    def __init__(self, module: str, listener: socket.socket, setup: object) -> None:
        self._module, self._listener, self._setup = module, listener, setup
        self._stdin: IO[bytes] | None = None

    def reload(self) -> None:
        self._send(b"reload")

    async def run(self) -> None:
        loop, delay_s = asyncio.get_running_loop(), 0.0
        while True:
            started_s = loop.time()
            try:
                outcome = f"exit status {await self._run_once()}"
            except OSError as error:
                outcome = str(error)
            is_steady = loop.time() - started_s >= STEADY_S
            delay_s = 0.0 if is_steady else min(RESTART_S_MAX, 2 * delay_s + POLL_S)
            log.warning("the gateway ended; restarting it", outcome=outcome, delay_s=delay_s)
            await asyncio.sleep(delay_s)

    async def _run_once(self) -> int:
        process = _spawn(self._module, self._listener)
        assert process.stdin is not None
        self._stdin = process.stdin
        try:
            self._send(msgspec.json.encode(self._setup))
            return await _wait(process)
        finally:
            self._stdin = None
            process.stdin.close()
            try:
                await asyncio.wait_for(_wait(process), STOP_S)
            except TimeoutError:
                process.kill()
                process.wait()

    def _send(self, line: bytes) -> None:
        if self._stdin is not None:
            with contextlib.suppress(BrokenPipeError):  # `run` reports the exit.
                self._stdin.write(line + b"\n")


def _spawn(module: str, listener: socket.socket) -> subprocess.Popen[bytes]:
    return subprocess.Popen(
        [sys.executable, "-P", "-m", module, str(listener.fileno())],
        bufsize=0,
        stdin=subprocess.PIPE,
        pass_fds=[listener.fileno()],
        process_group=0,  # Ctrl-C reaches only the daemon, which then ends the gateway.
        env={name: value for name, value in os.environ.items() if name != "NOTIFY_SOCKET"},
    )


async def _wait(process: subprocess.Popen[bytes]) -> int:
    # asyncio's own subprocesses would fork the daemon's whole address space.
    while (status := process.poll()) is None:  # noqa: ASYNC110
        await asyncio.sleep(POLL_S)
    return status
