"""The gateway process: TLS, authentication, protection against other sites, and its lifetime."""

import asyncio
import os
import signal
import socket
import subprocess
import sys
import time

import httpx
import psutil
import pytest

from protocol.credentials import load_credentials
from protocol.messages.operator import CompactLog, Done, LogCompacted, RotateUser, SetWeight
from protocol.security.directory import make_secret_verifier
from protocol.security.kerberos import negotiate_header
from protocol.security.tls import http_client_context
from protocol.security.tls_settings import TlsSettings
from quorate.cli.client import ask
from tests.support.certificates import Authority
from tests.support.clusters import WAIT_S_MAX, running_cluster, wait_for
from tests.support.kerberos import running_realm
from tests.support.secure_cluster import add_user, secure_cluster

ADMIN = "operator"


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("authority"))


@pytest.fixture(scope="module")
def realm(tmp_path_factory):
    with running_realm(tmp_path_factory.mktemp("realm")) as running:
        yield running


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, authority, realm):
    server = authority.issue("console")
    settings = (
        f"http_tls_cert={server.tls_cert}",
        f"http_tls_key={server.tls_key}",
        "http_tls_client_auth=true",
        f"tls_ca={authority.path}",
        f"tls_cert={server.tls_cert}",
        f"tls_key={server.tls_key}",
        f"kerberos_keytab={realm.keytab}",
    )
    directory = tmp_path_factory.mktemp("gateway")
    with secure_cluster(directory, agents=0, settings=settings, has_console=True) as running:
        yield running


def client_for(cluster, tls):
    url = f"https://{cluster.embedded.console}"
    return httpx.Client(base_url=url, verify=http_client_context(tls), timeout=WAIT_S_MAX)


@pytest.fixture
def client(cluster, authority):
    with client_for(cluster, authority.issue("browser")) as opened:
        wait_for(lambda: opened.get("/ready").is_success, "the gateway")
        yield opened


@pytest.fixture
def admin(cluster):
    return ADMIN, load_credentials(cluster.embedded.target.credentials).secret_of(ADMIN)


def change(cluster, request, answer=Done):
    asyncio.run(ask(cluster.embedded.target, request, answer))


def gateway_of(cluster):
    children = psutil.Process(cluster.embedded.masters[0].pid).children()
    return next(each for each in children if "quorate.gateway" in each.cmdline())


def test_page_needs_tls_and_a_client_certificate(cluster, client, authority, admin):
    page = client.get("/")
    assert page.headers["content-type"].startswith("text/html")
    assert "default-src 'none'; script-src 'self';" in page.headers["content-security-policy"]
    assert client.get("/", headers={"if-none-match": page.headers["etag"]}).status_code == 304
    assert client.get("/static/%2e%2e/app.py").status_code == 404
    anonymous = client_for(cluster, TlsSettings(tls_ca=authority.path))
    with anonymous, pytest.raises(httpx.TransportError):
        anonymous.get("/")
    plain = f"http://{cluster.embedded.console}"
    assert httpx.get(plain).headers["location"] == f"https://{cluster.embedded.console}/"
    assert httpx.get(f"{plain}/api/overview", auth=admin).status_code == 400
    assert httpx.get(f"{plain}/health").text == "ok\n"


def test_api_needs_a_secret_or_a_session(client, admin):
    for auth in (None, (ADMIN, "wrong"), ("unknown", "wrong"), ("", "")):
        refused = client.get("/api/overview", auth=auth)
        assert refused.status_code == 401
        assert "Basic" in refused.headers["www-authenticate"]
    assert client.get("/api/session", auth=admin).json()["principal"] == ADMIN
    token = client.post("/api/login", json={"principal": ADMIN, "secret": admin[1]}).json()["token"]
    client.headers["authorization"] = f"Bearer {token}"
    assert client.get("/api/overview").is_success
    assert client.post("/api/logout").is_success
    assert client.get("/api/overview").status_code == 401


def test_rotation_ends_a_cached_secret(cluster, client):
    user = add_user(cluster, "data-team", "viewer", "data")
    auth = "data-team", load_credentials(user.credentials).secret_of("data-team")
    wait_for(lambda: client.get("/api/overview", auth=auth).is_success, "the rule")
    change(cluster, RotateUser(name="data-team", verifier=make_secret_verifier("the-new-secret")))
    wait_for(lambda: client.get("/api/overview", auth=auth).status_code == 401, "the rotation")


def test_kerberos_logs_in_only_users(cluster, client, realm, monkeypatch):
    def log_in(name):
        monkeypatch.setenv("KRB5CCNAME", realm.log_in(name))
        headers = {"authorization": negotiate_header("127.0.0.1")}
        return client.post("/api/login/kerberos", headers=headers)

    add_user(cluster, "web-team", "developer", "web")
    assert client.post("/api/login/kerberos").headers["www-authenticate"] == "Negotiate"
    assert "is not a user of this cluster" in log_in("visitor").json()["message"]
    assert log_in("master").status_code == 403
    token = wait_for(lambda: log_in("web-team").json().get("token"), "the new user")
    session = client.get("/api/session", headers={"authorization": f"Bearer {token}"})
    assert session.json()["principal"] == "web-team"


@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ({"origin": "https://other.example"}, 403),
        ({"sec-fetch-site": "same-site"}, 403),
        ({"content-type": "text/plain"}, 415),
        ({}, 404),
    ],
)
def test_change_from_another_site_is_refused(client, admin, headers, status):
    response = client.post("/api/agent/activate", json={"agent": "a"}, auth=admin, headers=headers)
    assert response.status_code == status


@pytest.mark.parametrize(
    ("target", "status", "message"),
    [
        ("tasks?before=-1", 400, "before: expected a whole number"),
        ("tasks?state=odd", 400, "state: expected one of starting, failed, ended, all"),
        ("task?task=x", 400, "framework: this parameter is required"),
        ("overview?at=99999999999999", 400, "in the future"),
        ("service?scheduler=fw-1&name=/a/../b", 400, "not a valid name"),
        ("capacity/forecast", 422, "this analysis needs Prometheus"),
        ("capacity/fit?cpus=many&mem=1GiB", 400, "many"),
    ],
)
def test_bad_parameter_is_named(client, admin, target, status, message):
    response = client.get(f"/api/{target}", auth=admin)
    assert response.status_code == status
    assert message in response.json()["message"]


def test_past_is_replayed_in_any_order_back_to_the_snapshot(cluster, client, admin):
    def set_weight(weight):
        change(cluster, SetWeight(role="batch", weight_milli=1000 * weight))
        moment_ms = time.time_ns() // 10**6 + 1
        wait_for(lambda: time.time_ns() // 10**6 > moment_ms, "the next millisecond")
        return moment_ms

    def role_at(moment_ms):
        return client.get("/api/role", params={"role": "batch", "at": moment_ms}, auth=admin)

    compacted_ms = set_weight(9)
    set_weight(8)
    change(cluster, CompactLog(), LogCompacted)
    moments = {weight: set_weight(weight) for weight in (2, 3, 4)}
    for weight in (3, 4, 2, 4, 3, 2):
        assert role_at(moments[weight]).json()["weight_milli"] == 1000 * weight
    too_early = role_at(compacted_ms)
    assert too_early.status_code == 410
    assert "the log retains the states since" in too_early.json()["message"]


def test_sighup_reloads_the_certificate(cluster, client, authority):
    context = http_client_context(authority.issue("browser"))
    host, port = cluster.embedded.console.split(":")

    def certificate():
        plain = socket.create_connection((host, port))
        with context.wrap_socket(plain, server_hostname=host) as tls:
            return tls.getpeercert(binary_form=True)

    before = certificate()
    authority.issue("console")
    os.kill(cluster.embedded.masters[0].pid, signal.SIGHUP)
    wait_for(lambda: certificate() != before, "the new certificate")


def test_gateway_is_restarted_and_ends_with_a_killed_master(tmp_path):
    with running_cluster(1, 0, tmp_path, has_console=True) as cluster:
        url = f"http://{cluster.embedded.console}/health"
        first = gateway_of(cluster)
        first.kill()
        assert httpx.get(url, timeout=WAIT_S_MAX).is_success  # The connection waits meanwhile.
        second = gateway_of(cluster)
        assert second.pid != first.pid
        cluster.embedded.masters[0].kill()
        wait_for(lambda: not is_running(second), "the end of the gateway")


def is_running(process):
    try:
        return process.status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False


def test_master_refuses_an_address_in_use(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        flags = ("--insecure", "--data-dir", tmp_path, "--listen", address, "--http", address)
        ran = subprocess.run(
            [sys.executable, "-m", "master", *flags], capture_output=True, text=True, check=False
        )
    assert ran.returncode == 1
    assert f"http: cannot listen on {address}: Address already in use" in ran.stderr
