"""A scheduler's replicas with an operator's certificates, mutual TLS and Kerberos."""

import asyncio
import signal
from dataclasses import replace

import httpx
import pytest

from protocol.security.tls import http_client_context
from protocol.support.private_files import replace_private
from quorate.cli.commands.frameworks.client import ApiError
from quorate.cli.dev.processes import free_ports
from quorate.cli.target import CommandError
from tests.integration.frameworks.secured import Teams
from tests.integration.frameworks.test_access_rules import APP, audit_trail
from tests.support.certificates import Authority
from tests.support.clusters import wait_for
from tests.support.kerberos import running_realm
from tests.support.secure_cluster import secure_cluster

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def teams(tmp_path_factory):
    directory = tmp_path_factory.mktemp("https")
    (directory / "realm").mkdir()
    with (
        running_realm(directory / "realm") as realm,
        secure_cluster(directory / "cluster", agents=0) as cluster,
    ):
        teams = Teams(cluster)
        teams.realm, teams.authority = realm, Authority(directory)
        served = teams.authority.issue("scheduler", ["127.0.0.1"])
        flags = (
            *("--http-tls-cert", served.tls_cert, "--http-tls-key", served.tls_key),
            *("--tls-ca", served.tls_ca, "--http-tls-client-auth"),
            *("--kerberos-keytab", str(realm.keytab)),
        )
        teams.metrics = f"127.0.0.1:{free_ports(1)[0]}"
        teams.leader = teams.serve("service", "services", "--metrics", teams.metrics, *flags)
        teams.endpoint("services")
        teams.standby = teams.serve("service", "services", *flags)
        teams.tls = teams.authority.issue("client", ["localhost"])
        with teams.http:
            yield teams


def credentials_with(teams, tls, user=""):
    path = teams.cluster.embedded.directory / "client.credentials"
    replace_private(path, "\n".join([" ".join(teams.login(user)) if user else "", *tls.to_lines()]))
    return path


def test_a_standby_forwards_over_mutual_tls(teams):
    path = credentials_with(teams, teams.tls, "web-team")
    client = teams.client(path, url=f"https://{teams.standby}")
    assert client.get("/v2/leader") == {"leader": teams.leader}


def test_clients_without_a_certificate_or_without_the_ca_are_told_the_remedy(teams):
    url = f"https://{teams.leader}"
    path = credentials_with(teams, replace(teams.tls, tls_cert="", tls_key=""), "web-team")
    with pytest.raises(CommandError, match="client certificate"):
        teams.client(path, url=url).get("/v2/apps")
    path = credentials_with(teams, replace(teams.tls, tls_ca=""), "web-team")
    with pytest.raises(CommandError, match="set tls_ca"):
        teams.client(path, url=url).get("/v2/apps")
    assert "requires TLS" in teams.refusal("web-team", "GET", "/v2/apps")


def test_a_kerberos_user_is_checked_and_audited_through_a_standby(teams, monkeypatch):
    path = credentials_with(teams, replace(teams.tls, kerberos=True))
    monkeypatch.setenv("KRB5CCNAME", teams.realm.log_in("data-team"))
    client = teams.client(path, url=f"https://{teams.standby}")
    with pytest.raises(ApiError, match="`run` in role web"):
        client.request("POST", "/v2/apps", APP | {"instances": 0})
    client.request("POST", "/v2/apps", APP | {"instances": 0, "role": "data"})
    assert ("data-team", "run", "data", "services: start /shop/web") in audit_trail(teams)


@pytest.mark.parametrize("name", ["stranger", "master"])
def test_a_ticket_for_an_unknown_name_or_a_master_has_no_permissions(teams, monkeypatch, name):
    path = credentials_with(teams, replace(teams.tls, kerberos=True))
    monkeypatch.setenv("KRB5CCNAME", teams.realm.log_in(name))
    with pytest.raises(ApiError) as raised:
        teams.client(path, url=f"https://{teams.leader}").get("/v2/apps")
    assert raised.value.status == 403


def test_metrics_and_readiness_use_the_same_certificates(teams):
    with httpx.Client(verify=http_client_context(teams.tls), trust_env=False) as http:
        page = http.get(f"https://{teams.metrics}/metrics").text
        assert http.get(f"https://{teams.metrics}/ready").status_code == 200
    assert 'quorate_scheduler_is_leader{framework="services"} 1' in page


def test_sighup_reloads_the_certificate(teams):
    async def presented():
        host, port = teams.leader.split(":")
        _, writer = await asyncio.open_connection(host, port, ssl=http_client_context(teams.tls))
        serial = writer.get_extra_info("peercert")["serialNumber"]
        writer.transport.abort()
        return serial

    before = asyncio.run(presented())
    teams.authority.issue("scheduler", ["127.0.0.1"])
    teams.cluster._runs[0].send_signal(signal.SIGHUP)
    wait_for(lambda: asyncio.run(presented()) != before, "the new certificate")
