"""Pages come only from where the operator lets them."""

import ipaddress
import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from pyroute2 import IPRoute

from agent.config import AgentConfig
from agent.fetcher.cancellation import Cancellation, FetchCancelled
from agent.fetcher.connections import HttpContext
from agent.fetcher.http import HttpStatusError, open_url
from agent.fetcher.http_policy import HttpPolicy
from agent.tasks.provisioner import http_policy_of
from tests.support.http_servers import QuietHandler, answering, redirecting, refusing_port, web
from tests.support.netns import HERE, OUTSIDE, Outside, run_apart

QUICK_S = 20.0  # only ever spent by a test that fails
HOST_ONLY = http_policy_of(AgentConfig(insecure=True))


@pytest.mark.parametrize(
    "address",
    [
        "127.0.0.1",
        "127.9.9.9",
        "0.0.0.0",
        "169.254.169.254",
        "::1",
        "::",
        "fe80::1%eth0",
        "::ffff:127.0.0.1",
        "64:ff9b::a9fe:a9fe",
        "100.100.100.200",
        "fd00:ec2::254",
    ],
)
def test_host_and_metadata_addresses_are_blocked(address: str) -> None:
    """`check` only compares addresses. It opens no socket."""
    with pytest.raises(ValueError, match="fetch_blocked"):
        HOST_ONLY.check(address)


def test_addresses_of_the_machine_are_blocked_as_soon_as_it_has_them() -> None:
    later = "10.213.0.1"  # as of a bridge for containers

    def body(_: Outside) -> None:
        for address in (HERE, f"::ffff:{HERE}"):
            with pytest.raises(ValueError, match="is an address of this host"):
                HOST_ONLY.check(address)
        for address in (OUTSIDE, later):
            HOST_ONLY.check(address)
        with IPRoute() as route:
            route.addr("add", index=1, address=later, prefixlen=24)
        with pytest.raises(ValueError, match="is an address of this host"):
            HOST_ONLY.check(later)

    run_apart(body)


@pytest.mark.parametrize("address", ["10.0.0.1", "192.168.1.1", "8.8.8.8", "2001:db8::1"])
def test_other_addresses_are_not(address: str) -> None:
    HOST_ONLY.check(address)


@pytest.mark.parametrize("host", ["127.0.0.1", "localhost", "127.1", "2130706433", "0x7f.1"])
def test_no_name_of_an_address_gets_around_the_policy(host: str) -> None:
    with (
        socket.create_server(("127.0.0.1", 0)) as own,
        pytest.raises(ValueError, match="fetch_blocked"),
    ):
        open_url(f"http://{host}:{own.getsockname()[1]}/", HttpContext(HOST_ONLY))


@pytest.fixture
def cancellation() -> Iterator[Cancellation]:
    """Of a transfer that is over with its test."""
    cancellation = Cancellation()
    yield cancellation
    cancellation.release()


def count_down(handler: QuietHandler) -> None:
    """Send everybody on, as often as the path says."""
    left = int(handler.path.strip("/"))
    handler.send_response(302 if left else 200)
    if left:
        handler.send_header("Location", f"/{left - 1}")
    handler.send_header("Content-Length", "0")
    handler.end_headers()


def test_redirects_are_followed_as_often_as_the_operator_says(
    tmp_path: Path, cancellation: Cancellation
) -> None:
    web_here = HttpContext(HttpPolicy(redirects_max=3), cancellation)
    with web(tmp_path, answering(count_down)) as address:
        open_url(f"{address}/3", web_here).close()
        with pytest.raises(HttpStatusError, match="too many redirects"):
            open_url(f"{address}/4", web_here)
        with pytest.raises(ValueError, match="fetch_redirects_max is 0"):
            open_url(f"{address}/1", HttpContext(HttpPolicy(redirects_max=0), cancellation))


def test_redirect_to_a_blocked_address_is_not_followed(
    tmp_path: Path, cancellation: Cancellation
) -> None:
    web_here = HttpContext(HttpPolicy((ipaddress.ip_network("127.0.0.2/32"),)), cancellation)
    with socket.create_server(("127.0.0.2", 0)) as blocked:
        inward = redirecting(f"http://127.0.0.2:{blocked.getsockname()[1]}/")
        with web(tmp_path, inward) as address, pytest.raises(ValueError, match="fetch_blocked"):
            open_url(address, web_here)


def test_proxy_is_asked_for_the_page(tmp_path: Path, cancellation: Cancellation) -> None:
    asked: list[str] = []

    def answer(handler: QuietHandler) -> None:
        asked.append(handler.path)
        handler.send_response(204)
        handler.end_headers()

    with web(tmp_path, answering(answer)) as address:
        proxied = HttpContext(HttpPolicy(proxy=address), cancellation)
        with refusing_port() as port:
            open_url(f"http://127.0.0.1:{port}/file", proxied).close()
    assert asked == [f"http://127.0.0.1:{port}/file"]


def test_name_that_nobody_resolves_holds_up_only_who_waits_for_it() -> None:
    lines = map(str.split, Path("/etc/resolv.conf").read_text().splitlines())
    resolver = next((line[1] for line in lines if line[:1] == ["nameserver"]), "127.0.0.1")

    def body(_: Outside) -> None:
        page, family = (
            HttpContext(HttpPolicy()),
            socket.AF_INET6 if ":" in resolver else socket.AF_INET,
        )
        if not resolver.startswith("127."):
            with IPRoute() as route:
                route.addr("add", index=1, address=resolver)
        with socket.socket(family, socket.SOCK_DGRAM) as silent, ThreadPoolExecutor(1) as threads:
            silent.bind((resolver, 53))
            silent.settimeout(QUICK_S)
            opening = threads.submit(open_url, "http://nobody.example.", page)
            asked = silent.recv(512)
            page.cancellation.cancel()
            assert isinstance(opening.exception(), FetchCancelled)
            silent.setblocking(False)
            with pytest.raises(BlockingIOError):  # the system has not even tried again
                while silent.recv(512) != asked:
                    pass

    run_apart(body)
