"""TLS settings in credentials files, variables and daemon configurations, and their files."""

import asyncio
import os
import ssl
import stat
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest
from cryptography.hazmat.primitives import serialization

from protocol.credentials import CredentialsError, load_credentials, parse_credentials
from protocol.security.tls import ServerTls, http_client_context, native_client_context
from protocol.security.tls_config import TlsConfig
from protocol.security.tls_settings import TlsError, TlsSettings
from tests.support.certificates import PEM, Authority
from tests.unit.protocol.transport.loopback import HOST, on_both_loops, run_uvloop


@pytest.mark.parametrize(
    "line",
    [
        "require_tls = true",
        "require_tls=yes",
        '\trequire_tls = "True"  # always',
        "require_tls =1\r",
    ],
)
def test_setting_has_the_usual_spellings(line):
    credentials = parse_credentials(f"{line}\nadmin secret\n")
    assert credentials.tls == TlsSettings(require_tls=True)
    assert credentials.principals == ("admin",)


def test_paths_start_at_the_file_and_variables_override_them(tmp_path, monkeypatch):
    path = tmp_path / "credentials"
    path.touch(0o600)
    path.write_text('admin secret\ntls_ca = "my ca #1.pem" # ours\ntls_cert = own.pem\n')
    monkeypatch.setenv("QUORATE_TLS_CERT", "/etc/other.pem")
    settings = load_credentials(str(path)).tls
    assert settings == TlsSettings(tls_ca=f"{tmp_path}/my ca #1.pem", tls_cert="/etc/other.pem")
    assert parse_credentials("\n".join(["admin secret", *settings.to_lines()])).tls == settings


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("require_tls = maybe", "line 2: require_tls: expected true or false"),
        ("require_tls =", "line 2: require_tls: expected true or false"),
        ("tls_ca =", "line 2: tls_ca: the path is empty"),
        ("require-tls = true", "line 2: unknown setting; valid are require_tls"),
        ("require_tls true", "line 2: require_tls is a setting"),
        ("require_tls: true", "line 2: require_tls is a setting"),
        ("require_tls = true\nrequire_tls = false", "line 3: require_tls is set twice"),
        ("tls_key = own.key", "tls_key: set tls_cert too"),
        ("disable_tls = true\nrequire_tls = true", "disable_tls: cannot be combined"),
    ],
)
def test_wrong_setting_is_refused(line, message):
    with pytest.raises(CredentialsError, match=message):
        parse_credentials(f"admin secret\n{line}")


def test_principal_may_be_named_kerberos():
    assert parse_credentials("kerberos its-secret").principals == ("kerberos",)


def test_derived_credentials_keep_tls_but_not_kerberos():
    derived = parse_credentials("kerberos = true").with_secret("grant", "secret")
    assert (derived.principals, derived.tls) == (("grant",), TlsSettings(require_tls=True))


def test_daemon_requires_tls_if_its_credentials_file_does():
    credentials = parse_credentials("admin secret\nrequire_tls = true\ntls_ca = /client.pem")
    assert TlsConfig().secure(credentials).tls == TlsSettings(require_tls=True)


def test_unusable_files_are_named_with_their_setting(tmp_path):
    authority = Authority(tmp_path)
    own, other = authority.issue("own"), authority.issue("other")
    key = serialization.load_pem_private_key(Path(own.tls_key).read_bytes(), None)
    encryption = serialization.BestAvailableEncryption(b"password")
    encrypted = tmp_path / "encrypted.key"
    encrypted.write_bytes(key.private_bytes(PEM, serialization.PrivateFormat.PKCS8, encryption))
    for settings, message in (
        ({"tls_cert": "/missing.pem"}, "tls_cert: /missing.pem cannot be read"),
        ({"tls_cert": "/dev/zero"}, "is larger than 1 MiB"),
        ({"tls_cert": own.tls_key}, "contains no certificate"),
        ({"tls_cert": own.tls_cert}, "contains no private key"),
        ({"tls_cert": own.tls_cert, "tls_key": other.tls_key}, "is not the key of"),
        ({"tls_cert": own.tls_cert, "tls_key": str(encrypted)}, "is encrypted"),
        ({"tls_ca": own.tls_key}, "tls_ca: "),
        ({"http_tls_cert": "/missing.pem"}, "http_tls_cert: /missing.pem cannot be read"),
    ):
        (problem,) = TlsConfig(**settings).tls_file_problems()
        assert message in problem
    assert TlsConfig(tls_cert=own.tls_cert, tls_key=own.tls_key).tls_file_problems() == []


def test_broken_files_keep_the_previous_certificate(tmp_path):
    settings = Authority(tmp_path).issue("own")
    server, client = ServerTls(settings), native_client_context(settings, "quorate")
    before = server.current
    os.remove(settings.tls_key)
    assert not server.reload()
    assert server.current is before
    assert native_client_context(settings, "quorate") is client


def test_generated_certificate_is_stored_privately_and_reused(tmp_path):
    store = tmp_path / "generated.pem"
    first, second = (ServerTls(TlsSettings(), ["localhost"], str(store)) for _ in range(2))
    assert first.certificate_pem == second.certificate_pem
    assert "PRIVATE" not in first.certificate_pem
    assert stat.S_IMODE(store.stat().st_mode) == 0o600


async def fetch_certificate(server, context):
    port = server.sockets[0].getsockname()[1]
    reader, writer = await asyncio.open_connection(HOST, port, ssl=context)
    try:
        certificate = writer.get_extra_info("ssl_object").getpeercert(binary_form=True)
        await reader.readexactly(2)
        return certificate
    finally:
        writer.transport.abort()


async def serve(tls):
    def greet(_, writer):
        writer.write(b"ok")
        writer.close()

    return await asyncio.start_server(greet, HOST, 0, ssl=tls.listener_context())


@on_both_loops
def test_http_listener_reloads_its_certificate_and_its_ca(run, tmp_path):
    old = Authority(tmp_path)
    tls = ServerTls(replace(old.issue("server"), tls_client_auth=True))
    old_client = old.issue("old-client")

    async def scene():
        async with await serve(tls) as server:
            before = await fetch_certificate(server, http_client_context(old_client))
            new = Authority(tmp_path)
            new.issue("server")
            assert tls.reload()
            after = await fetch_certificate(server, http_client_context(new.issue("new-client")))
            assert before != after == tls.current.der
            with pytest.raises((OSError, asyncio.IncompleteReadError)):
                await fetch_certificate(server, http_client_context(old_client))

    run(scene())


def test_http_client_accepts_a_generated_certificate_only_if_it_is_pinned():
    tls, other = ServerTls(TlsSettings()), ServerTls(TlsSettings())

    async def scene():
        async with await serve(tls) as server:
            pinned = other.certificate_pem + tls.certificate_pem
            assert await fetch_certificate(server, http_client_context(TlsSettings(), pinned))
            for pinned in ("", other.certificate_pem):
                with pytest.raises(ssl.SSLCertVerificationError):
                    await fetch_certificate(server, http_client_context(TlsSettings(), pinned))

    run_uvloop(scene())
    with pytest.raises(TlsError, match="PEM"):
        http_client_context(TlsSettings(), "not a certificate")


def test_clients_import_neither_cryptography_nor_gssapi():
    program = (
        "import sys, quorate.cli.client, protocol.security.tls as tls\n"
        "tls.native_client_context(tls.TlsSettings(), 'quorate')\n"
        "assert not {'cryptography', 'gssapi'} & set(sys.modules)"
    )
    subprocess.run([sys.executable, "-c", program], check=True)
