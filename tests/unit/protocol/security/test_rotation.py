"""Clients and servers follow the secrets in their credentials files."""

import asyncio
import contextlib
import time
from types import SimpleNamespace

import pytest
from structlog.testing import capture_logs

from protocol.credentials import load_credentials
from protocol.messages.link import LinkRole
from protocol.security import rotation
from protocol.security.tls_settings import TlsSettings
from protocol.support.private_files import replace_private
from protocol.transport import reconnecting_client, server
from tests.unit.protocol.transport.loopback import (
    call,
    credentials_of,
    listen,
    make_identity,
    run_uvloop,
)

OLD, NEW = "the-secret-before-the-rotation", "a-new-secret-after-the-rotation"


def write(path, secret):
    replace_private(path, f"agents {secret} agent\n")


def load(path, secret=OLD):
    write(path, secret)
    return load_credentials(str(path))


async def until(claim):
    while not claim():  # noqa: ASYNC110 - the runner has a deadline
        await asyncio.sleep(0.01)


@pytest.fixture(autouse=True)
def _quick_reload(monkeypatch):
    monkeypatch.setattr(server, "RELOAD_S", 0.01)


@contextlib.asynccontextmanager
async def connected(tmp_path):
    """Yield a server and a client that have the files `server` and `client`."""
    listening = await listen(credentials=load(tmp_path / "server"))
    calling = call(listening.address, make_identity(credentials=load(tmp_path / "client")))
    try:
        await listening.received.peer()
        yield listening, calling
    finally:
        await calling.link.stop()
        await listening.server.stop()


async def reconnect(listening):
    before = await listening.received.peer()
    listening.server.close_where(lambda peer: True, "test")
    await until(lambda: set(listening.server.open_peers) - {before})


def test_copy_with_other_tls_settings_follows_the_file(tmp_path):
    copy = load(tmp_path / "file").with_tls(TlsSettings(require_tls=True))
    write(tmp_path / "file", NEW)
    copy.refresh()
    assert copy.secrets_of("agents") == (NEW, OLD)


def test_file_that_is_written_byte_by_byte_loses_no_secret_and_grants_no_role(tmp_path):
    path, text = tmp_path / "file", f"agents {NEW} agent\n"
    credentials = load(path)
    path.unlink()
    credentials.refresh()
    for length in range(len(text) + 1):
        replace_private(path, text[:length])
        credentials.refresh()
        assert OLD in credentials.secrets_of("agents")
        assert len(credentials.secret_of("agents")) >= rotation.UNTERMINATED_CHARS_MIN
        assert not credentials.may("agents", LinkRole.REPLICA)
    assert credentials.secrets_of("agents") == (NEW, OLD)


def test_file_that_others_can_read_is_ignored_with_one_warning(tmp_path):
    credentials = load(tmp_path / "file")
    write(tmp_path / "file", NEW)
    (tmp_path / "file").chmod(0o644)
    with capture_logs() as lines:
        credentials.refresh()
        credentials.refresh()
    assert credentials.secrets_of("agents") == (OLD,)
    assert ["chmod 600" in line["reason"] for line in lines] == [True]


@pytest.mark.parametrize("order", [("server", "client"), ("client", "server")])
def test_files_can_be_changed_in_any_order(tmp_path, monkeypatch, order):
    async def main():
        async with connected(tmp_path) as (listening, calling):
            for name in order:
                write(tmp_path / name, NEW)
                if name == "server":
                    await until(lambda: listening.server.credentials.secret_of("agents") == NEW)
                await reconnect(listening)
            later = SimpleNamespace(monotonic=lambda: float("inf"), time=time.time)
            monkeypatch.setattr(rotation, "time", later)
            stale = call(
                listening.address, make_identity(credentials=credentials_of("agents", OLD))
            )
            assert (await stale.refusal())[0] == "WRONG_SECRET"
            await stale.link.stop()
            await reconnect(listening)
            assert calling.link.refusal is None

    run_uvloop(main())


def test_stale_client_logs_the_remedy_and_returns_when_its_file_is_replaced(tmp_path, monkeypatch):
    monkeypatch.setattr(rotation, "OVERLAP_S", 0.0)

    async def main():
        async with connected(tmp_path) as (listening, calling):
            write(tmp_path / "server", NEW)
            await calling.ended.until(lambda: calling.link.failures >= 4)
            assert calling.link.refusal is None  # The grace period keeps a scheduler running.
            monkeypatch.setattr(reconnecting_client, "ROTATION_GRACE_S", 0.0)
            assert (await calling.refusal())[0] == "WRONG_SECRET"
            write(tmp_path / "client", NEW)
            await until(lambda: listening.server.open_peers)

    with capture_logs() as lines:
        run_uvloop(main())
    (line,) = (each for each in lines if each["event"] == "the secret was refused; retrying")
    assert f"write the new one to {tmp_path}/client" in line["remedy"]
