"""Two teams on a real secured cluster: each command reaches only the caller's own role."""

import json

import pytest

from tests.support.clusters import wait_for
from tests.support.secure_cluster import add_user, quorate_as, secure_cluster


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with secure_cluster(tmp_path_factory.mktemp("teams") / "cluster") as cluster:
        yield cluster


@pytest.fixture(scope="module")
def web(cluster):
    """Run a command as `web-team`, while `data-team` runs the task fw-1/report-0."""
    data = add_user(cluster, "data-team", "developer", "data")
    script = "echo confidential; sleep 600"
    arguments = ("run", "--detach", "--role", "data", "--name", "report", "--", "sh", "-c", script)
    started = quorate_as(cluster, data, *arguments)
    assert started.returncode == 0, started.stderr
    wait_for(
        lambda: "confidential" in quorate_as(cluster, data, "logs", "report-0").stdout, "output"
    )
    user = add_user(cluster, "web-team", "admin", "web")
    return lambda *words: quorate_as(cluster, user, *words)


@pytest.mark.parametrize(
    ("command", "permission"),
    [
        ("logs fw-1/report-0", "`logs` in that role"),
        ("exec fw-1/report-0 -- true", "`exec` in that role"),
        ("kill fw-1/report-0", "`kill` in that role"),
        ("run --role data -- true", "`run` in role data"),
        ("quota set data --limit cpus:1", "`quota` in role data"),
        ("weight web 9", "`weight` in role web"),
    ],
)
def test_refusal_names_the_missing_permission(web, command, permission):
    ran = web(*command.split())
    assert ran.returncode != 0
    assert f"the permission {permission}" in ran.stderr


def test_events_and_replay_show_a_team_only_its_own_role(cluster, web):
    assert web("weight", "web/shop", "2").returncode == 0
    # With this much in the log, the master replays it in a child process.
    filler = ("run", "--role", "web", "--env", f"FILLER={'x' * 40_000}", "--", "true")
    assert web(*filler).returncode == 0
    events, replayed = web("events", "--from", "1"), web("replay", "-o", "json")
    assert "web/shop" in events.stdout, events.stderr
    assert [each["role"] for each in json.loads(replayed.stdout)["roles"]] == ["web", "web/shop"]
    assert "report" not in events.stdout + replayed.stdout
    assert "report-0" in cluster.quorate("replay").stdout
    assert "set weight role=web/shop" in cluster.quorate("audit").stdout
