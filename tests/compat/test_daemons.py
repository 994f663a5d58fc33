"""The current daemons start on the data that each release wrote, and serve it.

The recorded timestamps grow older with every run, so nothing here depends on data that expires.
"""

import shutil
import time

import pytest

from .deployment import ADDRESSES
from .marks import only_release
from .stored_state import decode_plain


def check_spaces(deployment, target=""):
    """Space `early` is in the snapshot, and `late` is in the entries after it."""
    assert deployment.quorate(f"state get early greeting {target}").strip() == "hello"
    journal = deployment.quorate(f"journal read late events {target}")
    assert [line.split()[-1] for line in journal.splitlines()] == ["second", "third"]
    deployment.quorate(f"state put late greeting again {target}")


def test_master_and_agent_resume(deployment):
    volumes = deployment.directory / "agent/volumes"
    recorded = decode_plain("agent", (deployment.directory / "expected/agent.state").read_bytes())
    assert recorded["live"]
    agent_id = recorded["agent_id"]
    deployment.start_member("master")
    deployment.start_agent()

    def agent_has_reported():
        """The recorded tasks did not survive the reboot, and their agent says so."""
        [agent] = deployment.query("agents -o json")
        return (agent["agent_id"], agent["state"], agent["tasks"]) == (agent_id, "connected", 0)

    deployment.wait_until(agent_has_reported)
    assert [file.read_text() for file in volumes.glob("*/file")] == ["kept in a volume\n"] * 2
    check_spaces(deployment)


def test_standalone_log_resumes(deployment):
    deployment.start_member("rlog")
    check_spaces(deployment, f"--log {ADDRESSES['rlog']}")


@pytest.mark.parametrize(("daemon", "flag"), [("master", "--masters"), ("rlog", "--log")])
def test_backup_is_restored_and_served(deployment, daemon, flag):
    shutil.rmtree(deployment.directory / daemon)
    address = ADDRESSES[daemon]
    deployment.quorate(f"log restore {daemon}.backup --data-dir {daemon} --listen {address}")
    deployment.start_member(daemon)
    assert deployment.quorate(f"state get late fenced {flag} {address}").strip() == "grüezi"


@only_release("0.2.0")
def test_principals_rules_and_the_login_context_stay_valid(deployment):
    """The principal `web-team` is in the snapshot, and `data-team` in the entries after it."""
    assert (deployment.directory / "expected/master.state").read_bytes()[0] == 2  # the log version
    deployment.start_member("master")
    for team, other in (("web", "data"), ("data", "web")):
        check = f"acl check run --credentials {team}-team.credentials --role"
        deployment.quorate(check, team)
        with pytest.raises(AssertionError, match="denied"):
            deployment.quorate(check, other)
    del deployment.environment["QUORATE_MASTERS"], deployment.environment["QUORATE_CREDENTIALS"]
    assert [each["name"] for each in deployment.query("user list -o json")] == ["web-team"]


@only_release("0.2.0")
def test_task_history_is_read(deployment):
    (deployment.directory / "master.toml").write_text("history_days = 3650.0\n")
    deployment.start_member("master", "--config", "master.toml")
    state = decode_plain("master", (deployment.directory / "expected/master.state").read_bytes())
    until = time.strftime("%FT%TZ", time.gmtime(state["now_ns"] // 10**9 + 1))
    replay = deployment.query(f"capacity simulate --since 1h --until {until} -o json")
    assert replay["recorded"]["waits"]["tasks"] == 10  # The log holds only the last five launches.
