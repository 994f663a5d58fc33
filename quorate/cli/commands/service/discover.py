"""Implementation of `quorate service discover`, which runs beside a load balancer or a resolver."""

import asyncio
import contextlib
import socket
import sys
import threading
import time
from collections.abc import Callable
from functools import cache

import msgspec
from dns.exception import DNSException

from protocol.errors import Unavailable
from protocol.support.stop_signals import handle_stop_signals
from protocol.transport.reconnecting_client import parse_address
from quorate.cli.commands.frameworks.client import SchedulerClient
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.cli.commands.service.haproxy_file import HaproxyFile
from quorate.cli.commands.service.paths import API
from quorate.cli.target import CommandError, MisuseError
from schedulers.services.discovery.dns_server import serving_dns
from schedulers.services.discovery.records import Listing
from schedulers.services.discovery.zone import Zone

PAUSE_S = 0.2  # between updates, so that a burst of changes causes few reloads
RETRY_S = 1.0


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
    reported: set[str] = set()

    def publish(after: str) -> str:
        nonlocal zone, reported
        listing = msgspec.convert(client.get(f"{API}/discovery", {"after": after}), Listing)
        if address is not None:
            zone = Zone(domain, listing.endpoints, cache(_resolve))
        problems = {
            f"{each.service} is not fully published: {conflict}"
            for each in listing.endpoints
            for conflict in each.conflicts
        }
        if haproxy is not None:
            problems.update(haproxy.update(listing))
        sys.stderr.writelines(f"quorate: {each}\n" for each in sorted(problems - reported))
        reported = problems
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
