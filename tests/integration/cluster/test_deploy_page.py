"""The commands of the deployment page turn three empty machines into a secured cluster."""

import json
import re
import shutil
from pathlib import Path

import pytest

from tests.support.machines import running_machines

PAGE = Path(__file__).parents[3] / "docs/operations/deploy.md"
HOSTS = ("m1.example.com", "m2.example.com", "m3.example.com")


@pytest.fixture(scope="module")
def machines(tmp_path_factory):
    """The machines after the page's commands, which leave the workstation logged in as the team."""
    tools = ("curl", "useradd", "nsenter", "unshare", "ip")
    if missing := [name for name in tools if not shutil.which(name, path="/usr/sbin:/usr/bin")]:
        pytest.skip(f"needs {', '.join(missing)}")
    installation = PAGE.read_text().partition("## Ports")[0]
    blocks = re.findall(r"```sh\n(.*?)```", installation, re.DOTALL)
    # The machines have no network to install from, so /opt/quorate runs this source tree.
    offline = [block for block in blocks if "pip install" not in block]
    assert len(offline) == len(blocks) - 1
    with running_machines(HOSTS, tmp_path_factory.mktemp("deploy")) as machines:
        done = machines.run("".join(offline))
        assert done.returncode == 0, f"{done.stdout}{done.stderr}{machines.journals()}"
        assert "job 1 succeeded" in done.stderr
        yield machines


def test_doctor_finds_a_secure_cluster_with_backups(machines):
    done = machines.run(
        "quorate doctor --only cluster --credentials cluster/admin.credentials -o json"
    )
    checks = {(each["subject"], each["name"]): each for each in json.loads(done.stdout)}
    assert checks["cluster", "quorum"]["text"].startswith("the log has 3 active voters of 3")
    assert checks["cluster", "agents"]["text"] == "3 agents connected"
    assert checks["cluster", "access"]["text"] == "the access rules are enforced"
    assert checks["cluster", "schedulers"]["text"].count(",") == 4
    for daemons in ("masters", "agents"):
        assert checks[daemons, "security"]["text"] == "authentication and TLS are required"
    # The machines have no cgroups, and their disk is shared with other tests.
    problems = {name for (_, name), each in checks.items() if each["status"] != "ok"}
    assert problems <= {"isolation", "fsync", "disk"}
    for host in HOSTS:
        [backup] = (machines.directory / f"{host}.state/backups").iterdir()
        assert backup.stat().st_uid != 0


def test_page_has_at_most_twelve_commands():
    script = "".join(re.findall(r"```sh\n(.*?)```", PAGE.read_text(), re.DOTALL))
    assert len(re.findall(r"^(?:\w+=|for |quorate |cluster/)", script, re.MULTILINE)) <= 12


def test_team_is_confined_to_its_role_and_anonymous_clients_are_refused(machines):
    elsewhere = machines.run("quorate run --role data -- true")
    assert elsewhere.returncode != 0
    assert "web-team lacks the permission `run` in role data" in elsewhere.stderr
    anonymous = machines.run(f"quorate task list --masters {HOSTS[0]}:7000 --insecure")
    assert anonymous.returncode == 1
    assert "refused" in anonymous.stderr


def test_no_machine_holds_the_secret_of_a_user(machines):
    for path in ("cluster/admin.credentials", "web-team.credentials"):
        secret = (machines.home / path).read_text().split()[1]
        search = f"grep -rqF -D skip -e {secret} /etc/quorate /var/lib/quorate; echo \\$?"
        found = machines.run("; ".join(f'ssh root@{host} "{search}"' for host in HOSTS))
        assert found.stdout.split() == ["1"] * len(HOSTS), found.stderr
