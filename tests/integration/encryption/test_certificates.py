"""Real daemons with a CA, mutual TLS and a Kerberos keytab."""

import os
import pty
import signal
import socket
import ssl
import subprocess
import sys
from pathlib import Path

import pytest

from protocol.parsing.addresses import parse_address
from protocol.security.tls import http_client_context
from quorate.cli.dev.processes import free_ports
from tests.integration.encryption.daemons import Daemons
from tests.support.certificates import Authority
from tests.support.kerberos import running_realm


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("ca"))


@pytest.fixture(scope="module")
def realm(tmp_path_factory):
    with running_realm(tmp_path_factory.mktemp("realm")) as running:
        yield running


@pytest.fixture(scope="module")
def daemons(tmp_path_factory, authority, realm):
    own = authority.issue("daemon")
    settings = {"tls_ca": own.tls_ca, "tls_cert": own.tls_cert, "tls_key": own.tls_key}
    settings |= {"tls_client_auth": True, "kerberos_keytab": realm.keytab}
    with Daemons(tmp_path_factory.mktemp("daemons"), masters=1, **settings) as started:
        yield started


def test_user_with_a_certificate_and_a_kerberos_ticket_runs_a_task(daemons, authority, realm):
    lines = ["kerberos = true", *authority.issue("user", hosts=()).to_lines()]
    variables = {
        "QUORATE_CREDENTIALS": daemons.write_private("user", "\n".join(lines)),
        "KRB5CCNAME": realm.log_in("admin"),
    }
    assert daemons.quorate("run", "--", "echo", "hello", **variables) == "hello\n"


def test_user_without_a_certificate_is_told_the_settings(daemons):
    result = daemons.attempt("agents")
    assert result.returncode != 0
    assert "set tls_cert and tls_key" in result.stderr


def test_sighup_reloads_the_certificate_of_every_daemon(daemons, authority):
    context = http_client_context(authority.issue("probe"))
    renewed = authority.issue("daemon")
    expected = ssl.PEM_cert_to_DER_cert(Path(renewed.tls_cert).read_text())

    def presented(address):
        host, port = parse_address(address)
        with context.wrap_socket(
            socket.create_connection((host, port)), server_hostname=host
        ) as tls:
            return tls.getpeercert(binary_form=True)

    for name, address in (("m0", *daemons.masters), ("agent", daemons.agent), ("log", daemons.log)):
        assert presented(address) != expected
        os.kill(daemons.children[name].pid, signal.SIGHUP)
        daemons.wait_for_log(name, "certificate reloaded")
        assert presented(address) == expected
    assert "connection lost" not in daemons.children["agent"].log.read_text()

    Path(renewed.tls_key).rename(f"{renewed.tls_key}.moved")
    os.kill(daemons.children["m0"].pid, signal.SIGHUP)
    daemons.wait_for_log("m0", "the previous certificate stays in use")
    assert presented(daemons.masters[0]) == expected


def test_sighup_stops_a_daemon_with_a_certificate_only_after_its_terminal_closes(tmp_path):
    own = Authority(tmp_path).issue("own")
    command = [sys.executable, "-m", "rlog", "--insecure", "--data-dir", tmp_path / "data"]
    command += ["--listen", f"127.0.0.1:{free_ports(1)[0]}"]
    command += [f"--set=tls_cert={own.tls_cert}", f"--set=tls_key={own.tls_key}"]
    ours, theirs = pty.openpty()
    with subprocess.Popen(command, stderr=theirs) as daemon:
        os.close(theirs)
        try:
            with open(ours, "rb") as terminal:
                next(line for line in terminal if b"member started" in line)
                daemon.send_signal(signal.SIGHUP)
                next(line for line in terminal if b"certificate reloaded" in line)
            daemon.send_signal(signal.SIGHUP)
            assert daemon.wait(120) == 0
        finally:
            daemon.kill()


@pytest.mark.parametrize("daemon", ["master", "agent"])
def test_daemon_with_an_unreadable_file_exits_before_it_writes_data(daemon, tmp_path):
    flag = "--data-dir" if daemon == "master" else "--work-dir"
    command = [sys.executable, "-m", daemon, "--insecure", flag, tmp_path / "data"]
    command.append("--set=tls_ca=/missing.pem")
    result = subprocess.run(command, capture_output=True, text=True, timeout=120)
    assert result.returncode == 2
    assert "tls_ca: /missing.pem cannot be read" in result.stderr
    assert not (tmp_path / "data").exists()
