"""Credentials do not cross the network without TLS on a secured cluster."""

import asyncio

import httpx
import pytest

from protocol.credentials import parse_credentials
from protocol.messages.operator import SchedulerToken
from protocol.security.tls_settings import TlsSettings
from quorate.cli.commands.frameworks.authorization import authorization
from quorate.cli.target import CommandError
from schedulers.identity import Framework
from schedulers.sdk import DeclarativeScheduler, Replica
from schedulers.sdk.http import LocalRoute
from schedulers.sdk.http.app import App
from schedulers.sdk.http.endpoint import Endpoint

REMOTE = "192.0.2.1"  # No test connects to it.
REQUIRED = TlsSettings(require_tls=True)
MUTUAL = TlsSettings(tls_ca="ca.pem", tls_client_auth=True)


@pytest.mark.parametrize(
    ("tls", "scheme", "client", "status"),
    [
        (TlsSettings(), "http", REMOTE, 200),
        (REQUIRED, "http", REMOTE, 403),
        (REQUIRED, "https", REMOTE, 200),
        (REQUIRED, "http", "127.0.0.1", 200),
        (REQUIRED, "http", "::ffff:127.0.0.1", 200),
        (MUTUAL, "http", "127.0.0.1", 403),
    ],
)
def test_a_listener_refuses_plain_requests_as_its_settings_say(tls, scheme, client, status):
    async def send():
        replica = Replica(Framework("notes"), DeclarativeScheduler)
        app = App(replica, [LocalRoute("GET", "/notes", lambda *_: [])], False, tls)
        async with httpx.AsyncClient(
            transport=httpx.ASGITransport(app, client=(client, 1))
        ) as http:
            return [
                (await http.get(f"{scheme}://notes{p}")).status_code for p in ("/notes", "/ping")
            ]

    assert asyncio.run(send()) == [status, 200]


def test_a_command_sends_a_secret_in_clear_only_on_loopback_or_without_require_tls():
    def scheme(settings, host, token=None, is_encrypted=False):
        credentials = parse_credentials(f"web-team secret\n{settings}")
        headers = authorization(
            credentials, token or SchedulerToken(), host, is_encrypted=is_encrypted
        )
        return headers["Authorization"].split()[0]

    required = SchedulerToken(token="token", is_required=True)
    assert scheme("", REMOTE) == scheme("require_tls = true", "localhost") == "Basic"
    assert scheme("", REMOTE, required, is_encrypted=True) == "Bearer"
    for settings, token in (("require_tls = true", None), ("", required)):
        with pytest.raises(CommandError, match="without TLS"):
            scheme(settings, REMOTE, token)


def test_a_standby_does_not_forward_to_a_leader_without_tls():
    endpoint = Endpoint("leader.invalid:8080")
    request = httpx.Request("GET", "unsupported://leader.invalid")  # No transport can send it.
    with pytest.raises(httpx.ConnectError, match="has no TLS"):
        asyncio.run(endpoint.send(request, REQUIRED))
