"""Implementation of `quorate service discover`, which runs beside a load balancer or a resolver."""

import asyncio
import contextlib
import ipaddress
import os
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import cache
from pathlib import Path

import msgspec
from dns.exception import DNSException

from protocol.errors import Unavailable
from protocol.support.stop_signals import handle_stop_signals
from protocol.transport.reconnecting_client import parse_address
from quorate.cli.commands.frameworks.client import SchedulerClient
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.cli.commands.service.paths import API
from quorate.cli.target import CommandError, MisuseError
from schedulers.services.discovery.dns_server import serving_dns
from schedulers.services.discovery.haproxy import render_config
from schedulers.services.discovery.records import Listing
from schedulers.services.discovery.zone import Zone

PAUSE_S = 0.2  # between updates, so that a burst of changes causes few reloads
RETRY_S = 1.0
RELOAD_S_MAX = 30.0


@dataclass(slots=True)
class HaproxyFile:
    """A configuration file, and the command that makes HAProxy read it."""

    path: Path
    bind: str
    reload: str
    loaded: str | None = None  # The content of HAProxy's last reload.

    @classmethod
    def from_flags(cls, path: str, bind: str, reload: str) -> "HaproxyFile | None":
        """Return None without a path. Raises: MisuseError."""
        if reload and not path:
            raise MisuseError("--haproxy-reload needs --haproxy-config FILE")
        try:
            address = str(ipaddress.ip_address(bind))
        except ValueError:
            raise MisuseError(f"--haproxy-bind {bind}: expected an IP address") from None
        return cls(Path(path), address, reload) if path else None

    def update(self, listing: Listing) -> None:
        """Replace the file atomically and reload, if it changes. Raises: CommandError, OSError."""
        content = render_config(listing.endpoints, self.bind)
        if content == self.loaded:
            return
        temporary = self.path.with_name(f".{self.path.name}.{os.getpid()}")
        try:
            temporary.write_text(content, encoding="utf-8")
            temporary.replace(self.path)
        except OSError as error:
            temporary.unlink(missing_ok=True)
            raise OSError(error.errno, error.strerror, str(self.path)) from None
        if self.reload:
            try:
                # The command is the operator's own, and contains nothing from the cluster.
                subprocess.run(self.reload, shell=True, check=True, timeout=RELOAD_S_MAX)  # noqa: S602
            except subprocess.SubprocessError as error:
                raise CommandError(f"--haproxy-reload failed: {error}") from None
        self.loaded = content


def run_discovery(
    scheduler: SchedulerTarget, haproxy: HaproxyFile | None, dns: str, domain: str, *, is_once: bool
) -> None:
    """Publish the endpoints until SIGTERM or SIGINT. Raises: CommandError, OSError.

    The last known endpoints stay published while the scheduler cannot be reached.
    """
    if haproxy is None and not dns:
        raise MisuseError("give --dns HOST:PORT, --haproxy-config FILE or both")
    if is_once and dns:
        raise MisuseError("--once writes only the HAProxy configuration; leave out --dns")
    try:
        address, zone = parse_address(dns) if dns else None, Zone(domain, (), str)
    except (ValueError, DNSException) as error:
        raise MisuseError(f"--dns or --domain: {error}") from None
    client = SchedulerClient(scheduler)

    def publish(after: str) -> str:
        nonlocal zone
        listing = msgspec.convert(client.get(f"{API}/discovery", {"after": after}), Listing)
        if address is not None:
            zone = Zone(domain, listing.endpoints, cache(_resolve))
        if haproxy is not None:
            haproxy.update(listing)
        return listing.index

    index = publish("")
    if not is_once:
        asyncio.run(_serve(address, lambda: zone, lambda: _follow(publish, index)))


def _follow(publish: Callable[[str], str], index: str) -> None:
    while True:
        try:
            index = publish(index)
            time.sleep(PAUSE_S)
        except (CommandError, Unavailable, OSError) as error:
            sys.stderr.write(f"quorate: {error}; keeping the last endpoints and retrying\n")
            time.sleep(RETRY_S)


async def _serve(
    address: tuple[str, int] | None, zone: Callable[[], Zone], follow: Callable[[], None]
) -> None:
    stop = asyncio.Event()
    handle_stop_signals(lambda _: stop.set())
    follower = threading.Thread(target=follow, daemon=True)  # The HTTP client blocks.
    async with serving_dns(*address, zone) if address else contextlib.nullcontext():
        follower.start()
        sys.stderr.write("quorate: publishing the endpoints\n")
        while follower.is_alive():
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(stop.wait(), RETRY_S)
                return
    raise CommandError("the endpoints are no longer updated; see the error above")


def _resolve(host: str) -> str:
    try:
        return str(socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)[0][4][0])
    except (OSError, UnicodeError):
        return ""
