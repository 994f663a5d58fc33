"""The checks of `quorate doctor`, on given measurements and on this host."""

import json
import socket
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from agent.cgroups.mounts import Mounts
from agent.containerizer.linux.template_namespaces import MissingFeatures
from observability.diagnosis.certificates import check_certificates
from observability.diagnosis.results import ok, warning
from protocol.messages.operator import AgentView, MasterView
from protocol.security.tls import ServerTls
from protocol.security.tls_config import TlsConfig
from protocol.support.version import program_version
from quorate.cli.commands.deploy import cluster_checks, host_checks, kernel_checks
from quorate.cli.commands.deploy.cluster_checks import Answer, Offset
from tests.support.certificates import Authority

FOLLOWER = MasterView(role="follower", is_reachable=True, member="voter", free_bytes=1 << 40)
LEADER = replace(FOLLOWER, address="m1", role="leader")
DOWN = MasterView(address="m3", member="voter")


def problems(checks):
    found = [each for each in checks if each.status != "ok"]
    assert all(each.remedy for each in found)
    return [f"{each.status} {each.name}" for each in found]


@pytest.mark.parametrize(
    ("masters", "expected"),
    [
        ([LEADER, FOLLOWER, FOLLOWER], []),
        ([LEADER], ["warning quorum"]),
        ([LEADER, FOLLOWER, FOLLOWER, FOLLOWER], ["warning quorum"]),
        ([LEADER, FOLLOWER, DOWN], ["warning quorum", "error masters"]),
        ([FOLLOWER, DOWN, DOWN], ["error quorum", "error masters", "error masters"]),
        ([LEADER, FOLLOWER, replace(FOLLOWER, lag=5000)], ["warning masters"]),
        ([LEADER, FOLLOWER, replace(FOLLOWER, fsync_ns=10**9)], ["warning fsync"]),
        ([LEADER, FOLLOWER, replace(FOLLOWER, free_bytes=1 << 20)], ["error disk"]),
    ],
)
def test_masters_are_checked_for_quorum_lag_and_disks(masters, expected):
    assert problems(cluster_checks.check_masters(masters)) == expected


def test_absent_and_unisolated_agents_are_named_but_drained_ones_are_not():
    full = ("cgroups-v2:cpu", "namespaces:pid", "seccomp")
    agents = [
        AgentView(hostname="good", state="connected", isolation=full),
        AgentView(hostname="bare", state="connected", isolation=full[1:]),
        AgentView(hostname="lost", state="unreachable"),
        AgentView(hostname="retired", state="disconnected", duty="drained"),
    ]
    assert [each.text for each in cluster_checks.check_agents(agents)] == [
        "not connected: lost",
        "tasks have no cgroup isolation on bare",
    ]


@pytest.mark.parametrize(
    ("agent", "status", "text"),
    [
        (Offset(5.5), "ok", "2 clocks agree within 1 s"),
        (Offset(8, error_s=2.5), "ok", "2 clocks agree within 1 s"),
        (Offset(8), "warning", "compared with m1, a1 is 3.0 s ahead"),
        (Offset(-55), "error", "compared with m1, a1 is 60.0 s behind"),
    ],
)
def test_clock_skew_is_relative_to_the_leader_and_allows_for_the_round_trip(agent, status, text):
    check = cluster_checks.check_clocks({"m1": Offset(5), "a1": agent}, "m1")
    assert (check.status, check.text) == (status, text)


def test_mixed_versions_are_listed():
    own = program_version()
    assert cluster_checks.check_versions({"m1": own}).status == "ok"
    check = cluster_checks.check_versions({"m1": own, "a1": "0.0.1"})
    assert (check.status, check.text) == ("warning", f"0.0.1: a1; {own}: m1, this command")


def test_results_that_daemons_share_are_printed_once():
    common, rare = ok("security", "fine"), warning("backups", "none", "set it")
    answers = {f"a{n}": Answer([common, rare] if n else [common]) for n in range(8)}
    assert [each.text for each in cluster_checks.merge_answers(answers)] == [
        "a1, a2, a3, a4, a5 and 2 more: none",
        "fine",
    ]


@pytest.mark.parametrize(("median_s", "status"), [(0.002, "ok"), (0.02, "warning"), (0.2, "error")])
def test_fsync_is_judged_by_its_median(median_s, status):
    assert host_checks.check_fsync("/data", [0.001, median_s, 3.0]).status == status


def test_missing_kernel_features_are_warnings():
    checks = [
        kernel_checks.check_release("5.10.0-28-amd64"),
        kernel_checks.check_release("6.1.0-18-amd64"),
        *kernel_checks.check_cgroups(Mounts({}, "")),
        *kernel_checks.check_namespaces(MissingFeatures(users="no idmapped mounts")),
        *kernel_checks.check_namespaces(MissingFeatures()),
    ]
    assert problems(checks) == ["warning kernel", "warning cgroups", "warning namespaces"]


def test_renewed_certificate_that_was_not_reloaded_is_reported(tmp_path):
    authority = Authority(tmp_path)
    settings = authority.issue("m", days=-1)
    served = ServerTls(settings).current.der
    authority.issue("m", days=300)
    config = TlsConfig(tls_cert=settings.tls_cert)
    stored, presented = check_certificates(config, datetime.now(UTC), served)
    assert (stored.status, presented.status) == ("ok", "error")
    assert "SIGHUP" in presented.remedy


def test_host_is_checked_without_a_cluster_and_left_unchanged(quorate, tmp_path):
    config = tmp_path / "agent.toml"
    config.write_text(f'work_dir = "{tmp_path}/new/work"\ninsecure = true\n')
    rows = json.loads(quorate("doctor", "--config", config, "-o", "json").stdout)
    names = {row["name"] for row in rows}
    assert names >= {"clock", "disk", "fsync", "kernel", "cgroups", "namespaces", "security"}
    assert rows[-1]["text"] == "the cluster was not checked: no credentials"
    assert [path.name for path in tmp_path.iterdir()] == ["agent.toml"]


def test_unreachable_cluster_is_an_error_with_a_remedy(quorate):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{closed.getsockname()[1]}"
        done = quorate("doctor", "--only", "cluster", "--masters", address, "--insecure")
    assert done.exit_code == 1
    assert f"{address} does not respond" in done.stdout
    assert "Remedy: start it" in done.stdout
