"""`quorate secret` refuses bad input before it sends anything."""

import asyncio
import stat

import pytest

from protocol.credentials import Credentials
from protocol.messages.link import LinkRole
from protocol.messages.operator import SetSecret
from protocol.security.handshake import LinkIdentity
from protocol.security.secrets_key import load_key_file
from protocol.transport.operator_client import OperatorClient
from quorate.cli.commands.secret import keys, values
from quorate.cli.target import MisuseError


@pytest.mark.parametrize(
    ("name", "content", "text"),
    [
        ("db=hunter2", b"x", "^NAME cannot contain =; pass the value on stdin or with --file$"),
        ("../db", b"x", "secret '../db'"),
        ("db", b"", "the value is empty"),
        ("db", bytes(65_537), "more than 64 KiB"),
        ("db", None, "No such file"),
    ],
    ids=["assignment", "name", "empty", "large", "missing"],
)
def test_bad_name_or_value_is_refused(tmp_path, name, content, text):
    if content is not None:
        (tmp_path / "value").write_bytes(content)
    with pytest.raises(MisuseError, match=text):
        values.set_secret(None, "web", name, str(tmp_path / "value"), "table")


def test_add_key_keeps_earlier_keys_and_leaves_other_files_alone(tmp_path):
    path = tmp_path / "keys"
    keys.add_key(str(path))
    [first] = load_key_file(str(path))
    path.write_text(path.read_text().rstrip())
    keys.add_key(str(path))
    assert [each == first for each in load_key_file(str(path))] == [True, False]
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    path.write_text("listen = 1\n")
    with pytest.raises(MisuseError, match="not a key file"):
        keys.add_key(str(path))
    assert path.read_text() == "listen = 1\n"


def test_client_sends_no_value_without_tls():
    class PlainPeer:  # It has no method `send`.
        name, is_encrypted = "m1:7000", False

    async def ask():
        identity = LinkIdentity(LinkRole.OPERATOR, "test", "", Credentials.insecure())
        client = OperatorClient(identity, 5.0, asks_leader=False)
        client.connected(PlainPeer())
        return await client.ask(SetSecret(role="web", name="db", value=b"value"))

    assert "the secret was not sent" in asyncio.run(ask()).text
