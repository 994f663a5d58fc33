"""Every command of the deployment page works on empty hosts with real systemd, ssh and pip."""

import json

import pytest

from tests.hosts.deployment import page_commands, page_variables

pytestmark = pytest.mark.long

AS_ADMIN = "--credentials cluster/admin.credentials"


@pytest.fixture(scope="module", autouse=True)
def follow_page(bed):
    variables = page_commands("Install a secured cluster")
    assert variables == page_variables(bed.servers)
    steps = "".join(page_commands(f"{number}.") for number in range(1, 6))
    bed.install(hosts=[bed.client])
    assert not any(host.path("/opt/quorate").exists() for host in bed.servers)
    output = bed.client.run(f"REPOSITORY_URL={bed.publish()}\n{variables}{steps}", timeout_s=1000)
    assert output.splitlines()[-1] == "hello"


def test_doctor_finds_only_the_problems_of_a_shared_disk(bed):
    done = bed.client.attempt(f"quorate doctor --only cluster {AS_ADMIN} -o json")
    checks = {(each["subject"], each["name"]): each for each in json.loads(done.stdout)}
    assert checks["cluster", "quorum"]["text"].startswith("the log has 3 active voters of 3")
    assert checks["cluster", "agents"]["text"] == "3 agents connected"
    problems = [each for each in checks.values() if each["status"] != "ok"]
    assert {each["name"] for each in problems} <= {"fsync", "disk", "clock"}, problems


def test_units_are_valid_and_active(bed):
    for host in bed.servers:
        assert host.run("systemctl is-active quorate-master quorate-agent") == "active\nactive\n"
        assert host.run("ps -o user= -p $(systemctl show -P MainPID quorate-master)") == "quorate\n"
        assert host.run("systemctl is-system-running") == "running\n"


def test_task_is_isolated_and_limited(bed):
    assert bed.client.run("quorate run -- sh -c 'echo $$'") == "2\n"
    done = bed.client.attempt("quorate run --mem 64MiB -- python3 -c 'b\"x\" * (1 << 30)'")
    assert "out of memory" in done.stderr


def test_hosts_have_no_route_outside_and_share_one_directory(bed):
    for host in bed.hosts:
        assert [line.split()[0] for line in host.run("ip route").splitlines()] == ["10.77.0.0/24"]
        assert host.run("getent hosts $(hostname)").split() == ["127.0.1.1", host.name]
        host.run("touch /shared/$(hostname)")
    assert {path.name for path in bed.shared.iterdir()} == {host.name for host in bed.hosts}
