"""Every command of the deployment page works on empty hosts with real systemd, ssh and pip."""

import json

import pytest

from tests.hosts.deployment import page_commands, page_variables, query

pytestmark = pytest.mark.long

AS_ADMIN = "--credentials cluster/admin.credentials"


@pytest.fixture(scope="module", autouse=True)
def follow_page(bed):
    variables = page_commands("Install a secured cluster")
    assert variables == page_variables(bed.servers)
    steps = "".join(page_commands(f"{number}.") for number in range(1, 7))
    bed.install(hosts=[bed.client])
    assert not any(host.path("/opt/quorate").exists() for host in bed.servers)
    output = bed.client.run(f"REPOSITORY_URL={bed.publish()}\n{variables}{steps}", timeout_s=1000)
    assert output.splitlines()[-1] == "1"  # The ID of the job, which has succeeded.


def test_doctor_finds_only_the_problems_of_a_shared_disk(bed):
    done = bed.client.attempt(f"quorate doctor --only cluster {AS_ADMIN} -o json")
    checks = {(each["subject"], each["name"]): each for each in json.loads(done.stdout)}
    assert checks["cluster", "quorum"]["text"].startswith("the log has 3 active voters of 3")
    assert checks["cluster", "agents"]["text"] == "3 agents connected"
    assert (
        checks["cluster", "schedulers"]["text"] == "running: aurora, batch, cron, elastic, services"
    )
    problems = [each for each in checks.values() if each["status"] != "ok"]
    assert {each["name"] for each in problems} <= {"fsync", "disk", "clock"}, problems


def test_units_are_valid_and_active(bed):
    for host in bed.servers:
        assert host.run("systemctl is-active quorate-{master,scheduler,agent}") == "active\n" * 3
        assert host.run("ps -o user= -p $(systemctl show -P MainPID quorate-master)") == "quorate\n"
        assert host.run("pgrep -c -u quorate-scheduler ^q-") == "5\n"
        assert host.run("systemctl is-system-running") == "running\n"


def test_team_has_a_service_and_a_job_in_its_role_and_every_master_serves_the_console(bed):
    [service] = query(bed, "service list")
    assert (service["role"], service["available"]) == ("web", 2)
    assert {task["role"] for task in query(bed, "task list -a")} == {"web"}
    assert bed.client.run("quorate batch logs 1") == "hello\n"
    for host in bed.servers:
        assert "<html" in bed.client.run(f"curl -fsk https://{host.dns_name}:5050/")
        plain = bed.client.run(f"curl -s http://{host.dns_name}:8080/v2/apps")
        assert "requires TLS" in plain


def test_second_team_keeps_data_on_a_volume_without_a_restart(bed):
    pids = [host.run("pgrep ^q-") for host in bed.servers]
    steps = page_variables(bed.servers) + page_commands("5.") + page_commands("6.").splitlines()[0]
    steps = steps.replace("web", "data").replace(
        "\nquorate login", "\nunset QUORATE_CREDENTIALS\nquorate login"
    )
    volume = {"containerPath": "data", "persistent": {"size": 16}}
    command = "echo kept > data/rows && exec sleep 600"
    app = {"id": "/db", "cmd": command, "cpus": 0.1, "mem": 32, "container": {"volumes": [volume]}}
    bed.client.write("/root/db.json", json.dumps(app))
    try:
        bed.client.run(f"export QUORATE_CREDENTIALS=cluster/admin.credentials\n{steps}")
        bed.client.run("quorate service apply db.json")
        assert [each["id"] for each in query(bed, "service list")] == ["/db"]
        assert [each["role"] for each in query(bed, "volume list")] == ["data"]
    finally:
        bed.client.run("quorate context use web-team")
    assert [host.run("pgrep ^q-") for host in bed.servers] == pids


def test_masters_list_every_replica_and_the_script_can_run_again(bed):
    groups = json.loads(bed.servers[0].run("curl -fs http://127.0.0.1:9700/discovery/schedulers"))
    assert {each["targets"][0] for each in groups} == {f"127.0.0.1:972{n}" for n in range(5)}
    again = bed.client.run(page_variables(bed.servers) + page_commands("3."))
    assert again.count("keeping /etc/quorate/") == again.count(": ready") == 9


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
