"""Requests behave as with curl or a browser: URLs, redirects, retries, TLS and proxies."""

import ipaddress
import select
import socket
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from agent.config import AgentConfig
from agent.fetcher.cancellation import FetchCancelled
from agent.fetcher.connections import HttpContext
from agent.fetcher.http import HttpStatusError
from agent.fetcher.http_policy import HttpPolicy
from agent.fetcher.resume import open_download
from agent.fetcher.urls import split_url
from agent.tasks.provisioner import http_policy_of
from tests.support.http_servers import answering, make_certificates, respond, web

LOOPBACK = (ipaddress.ip_network("127.0.0.0/8"),)


def get(url, policy=None, pauses=None):
    """Return the body of a URL. Delays are appended to `pauses` and take no time."""
    context = HttpContext(policy or HttpPolicy())
    context.cancellation.sleep = ([] if pauses is None else pauses).append
    try:
        with open_download(url, context, is_checked=False) as content:
            return content.read()
    finally:
        context.cancellation.release()


def echo_path(handler):
    respond(handler, 200, handler.path.encode())


@pytest.fixture(scope="module")
def certificates(tmp_path_factory):
    return make_certificates(tmp_path_factory.mktemp("certificates"))


@pytest.mark.parametrize(
    ("written", "sent"),
    [
        ("/a b/ä.txt?q=ü x#part", "/a%20b/%C3%A4.txt?q=%C3%BC%20x"),
        ("/a%2fb%20c?sig=a%2b[1]&p=100%", "/a%2fb%20c?sig=a%2b[1]&p=100%"),
        ("/a/./b/../c//d", "/a/c//d"),
        ("?q", "/?q"),
    ],
)
def test_path_is_encoded_as_a_browser_encodes_it(tmp_path, written, sent):
    with web(tmp_path, answering(echo_path)) as address:
        assert get(address.upper() + written) == sent.encode()


def test_host_is_normalized():
    assert split_url("https://Bücher.example:443/").origin == "https://xn--bcher-kva.example"
    assert split_url("http://u:p@[::1]:81").origin == "http://[::1]:81"
    for text in ("http://host:port/", "http://host:99999/", "http://a b/"):
        with pytest.raises(ValueError, match="invalid host or port"):
            split_url(text)


@pytest.mark.parametrize("status", [301, 302, 303, 307, 308])
def test_redirect_keeps_raw_utf8_cookies_and_the_login_of_its_origin(tmp_path, status):
    def answer(handler):
        if handler.path == "/dir/start":
            location = "ä b".encode().decode("latin-1")
            respond(handler, status, Location=location, Set_Cookie="session=1; Path=/")
        else:
            seen = (handler.path, handler.headers["Cookie"], handler.headers["Authorization"])
            respond(handler, 200, " ".join(seen).encode())

    with web(tmp_path, answering(answer)) as address:
        found = get(f"{address.replace('//', '//u:p@')}/dir/start")
    assert found == b"/dir/%C3%A4%20b session=1 Basic dTpw"


def test_interim_response_is_skipped(tmp_path):
    def answer(handler):
        handler.wfile.write(b"HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n")
        respond(handler, 200, b"content")

    with web(tmp_path, answering(answer)) as address:
        assert get(address) == b"content"


def failing(*statuses, **headers):
    """A handler that first sends these statuses. Status 0 drops the connection."""
    left = list(statuses)

    def answer(handler):
        if status := left.pop(0) if left else 200:
            respond(handler, status, b"content", **headers)

    return answering(answer)


@pytest.mark.parametrize("status", [0, 408, 429, 500, 502, 503, 504])
def test_transient_failure_is_retried(tmp_path, status):
    with web(tmp_path, failing(status, status)) as address:
        assert get(address) == b"content"


@pytest.mark.parametrize(("status", "requests"), [(404, 1), (403, 1), (501, 1), (503, 5)])
def test_retries_are_bounded(tmp_path, status, requests):
    server = failing(*[status] * 9)
    with web(tmp_path, server) as address, pytest.raises(HttpStatusError, match=f"HTTP {status}"):
        get(address)
    assert server.answers == [status] * requests


@pytest.mark.parametrize(
    ("value", "low_s", "high_s"),
    [("30", 30, 38), ("soon", 0, 1), ("Wed, 21 Oct 2015 07:28:00 GMT", 0, 1)],
)
def test_retry_after_sets_the_delay(tmp_path, value, low_s, high_s):
    pauses = []
    with web(tmp_path, failing(429, Retry_After=value)) as address:
        get(address, pauses=pauses)
    assert low_s <= sum(pauses) <= high_s


def test_long_retry_after_fails_at_once(tmp_path):
    with (
        web(tmp_path, failing(429, Retry_After=3600)) as address,
        pytest.raises(HttpStatusError, match="asks to retry after 3600 s"),
    ):
        get(address)


def test_cancellation_ends_the_delay_before_a_retry():
    cancellation = HttpContext().cancellation
    with ThreadPoolExecutor(1) as threads:
        sleeping = threads.submit(cancellation.sleep, 600)
        cancellation.cancel()
        assert isinstance(sleeping.exception(60), FetchCancelled)


def test_private_ca_is_trusted_only_if_configured(tmp_path, certificates):
    config = AgentConfig(insecure=True, fetch_blocked=(), fetch_ca_file=f"{certificates}/ca.crt")
    with web(tmp_path, answering(echo_path), certificates) as address:
        assert get(f"{address}/file", http_policy_of(config)) == b"/file"
        with pytest.raises(ValueError, match=r"certificate is not trusted .* set fetch_ca_file"):
            get(address)
        with pytest.raises(ValueError, match="cannot load PEM certificates"):
            get(address, HttpPolicy(ca_files=(__file__,)))
        with pytest.raises(ValueError, match="fetch_blocked"):
            get(address, replace(http_policy_of(config), blocked=LOOPBACK))


def test_redirect_from_https_to_http_is_refused(tmp_path, certificates):
    def answer(handler):
        respond(handler, 302, Location=f"http://{handler.headers['Host']}/")

    with (
        web(tmp_path, answering(answer), certificates) as address,
        pytest.raises(ValueError, match="it is not encrypted"),
    ):
        get(address, HttpPolicy(ca_files=(f"{certificates}/ca.crt",)))


def test_https_is_tunneled_through_the_proxy_with_its_login(tmp_path, certificates):
    seen = []

    def tunnel(handler):
        seen.append((handler.command, handler.path, handler.headers["Proxy-Authorization"]))
        with socket.create_connection(("127.0.0.1", split_url(address).port)) as server:
            handler.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            peers = {server: handler.connection, handler.connection: server}
            while data := (ready := select.select(list(peers), (), ())[0][0]).recv(65536):
                peers[ready].sendall(data)

    def answer(handler):
        respond(handler, 200, str(handler.headers["Proxy-Authorization"]).encode())

    with (
        web(tmp_path, answering(answer), certificates) as address,
        web(tmp_path, answering(tunnel)) as proxy,
    ):
        ca_files = (f"{certificates}/ca.crt",)
        policy = HttpPolicy(LOOPBACK, proxy=proxy.replace("//", "//u:p@"), ca_files=ca_files)
        assert get(address, policy) == b"None"
    assert seen == [("CONNECT", address.removeprefix("https://"), "Basic dTpw")]


@pytest.mark.parametrize("no_proxy", ["*", "localhost,127.0.0.1", "127.0.0.0/8"])
def test_no_proxy_keeps_fetch_blocked(tmp_path, monkeypatch, no_proxy):
    monkeypatch.setenv("no_proxy", no_proxy)
    direct, proxied = answering(echo_path), answering(echo_path)
    with web(tmp_path, direct) as address, web(tmp_path, proxied) as proxy:
        policy = http_policy_of(AgentConfig(insecure=True, fetch_proxy=proxy))
        with pytest.raises(ValueError, match="fetch_blocked"):
            get(address, policy)
        assert direct.answers == []
        assert get(address, replace(policy, blocked=(), blocks_machine=False)) == b"/"
    assert proxied.answers == []


def test_redirect_from_the_proxy_to_a_no_proxy_host_is_checked(tmp_path):
    direct = answering(echo_path)
    with (
        web(tmp_path, direct) as address,
        web(tmp_path, answering(lambda each: respond(each, 302, Location=address))) as proxy,
        pytest.raises(ValueError, match="fetch_blocked"),
    ):
        get(proxy, HttpPolicy(LOOPBACK, proxy=proxy, no_proxy=address.removeprefix("http://")))
    assert direct.answers == []


def test_no_proxy_matches_domains_ports_and_networks():
    policy = HttpPolicy(proxy="proxy", no_proxy=".a.example, B.example:81,10.0.0.0/8,[::1]")
    direct = [
        ("a.example", 80),
        ("x.a.example", 80),
        ("b.example", 81),
        ("10.1.1.1", 80),
        ("::1", 80),
    ]
    proxied = [("xa.example", 80), ("b.example", 80), ("11.1.1.1", 80)]
    assert [each for each in direct + proxied if policy.uses_proxy(*each)] == proxied
