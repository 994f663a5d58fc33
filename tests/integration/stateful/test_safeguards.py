"""The commands that can delete data or cause an outage, on a real cluster."""

import json
import os
import pty
import subprocess
import sys

import pytest

from tests.integration.cli.test_log_tools import lose_masters, restore_masters
from tests.integration.stateful.harness import stateful_cluster, until
from tests.support.clusters import COMMAND_S_MAX

pytestmark = pytest.mark.long

VOLUME = {"volumes": [{"containerPath": "data", "persistent": {"size": 16}}]}
SET = {"container": VOLUME, "minReadySeconds": 0, "constraints": [["hostname", "UNIQUE"]]}


def app_of(name, **fields):
    return {"id": name, "cmd": "exec sleep 999", "cpus": 0.1, "mem": 32} | fields


def write(sets, document):
    path = sets.directory / "definition.json"
    path.write_text(json.dumps(document))
    return str(path)


def quorate(sets, *arguments, status=0, stdin=subprocess.DEVNULL):
    ran = subprocess.run(
        [sys.executable, "-m", "quorate.cli", *arguments],
        stdin=stdin,
        capture_output=True,
        text=True,
        env=sets.cluster.environment(),
        timeout=COMMAND_S_MAX,
        check=False,
    )
    assert ran.returncode == status, ran.stdout + ran.stderr
    return ran.stdout + ran.stderr


def answer(sets, reply, *arguments, status=0):
    """Run a command on a terminal, and answer its question."""
    ours, theirs = pty.openpty()
    try:
        os.write(ours, f"{reply}\n".encode())
        return quorate(sets, *arguments, status=status, stdin=theirs)
    finally:
        os.close(ours)
        os.close(theirs)


def test_apply_asks_before_it_deletes_volumes(tmp_path):
    with stateful_cluster(tmp_path, 1) as sets:
        group = {"id": "/team", "apps": [app_of("db", container=VOLUME, instances=2)]}
        quorate(sets, "service", "apply", write(sets, group))
        path = write(sets, group | {"apps": []})
        assert "/team/db: delete, with 2 volumes" in quorate(sets, "service", "plan", path)
        assert "pass --yes" in quorate(sets, "service", "apply", path, status=2)
        answer(sets, "n", "service", "apply", path, status=1)
        assert len(sets.cluster.ask("volume", "list")) == 2
        assert "Delete /team/db with 2 volumes" in answer(sets, "y", "service", "apply", path)
        until(lambda: not sets.cluster.ask("volume", "list"), "the deletion of the volumes")


def test_plain_drain_protects_a_quorum_and_moves_services(tmp_path):
    with stateful_cluster(tmp_path, 3) as sets:
        sets.do("apply", write(sets, app_of("/db", instances=3, quorum=2, **SET)))
        first, second, third = (each["hostname"] for each in sets.members("db"))
        hosts = [["hostname", "LIKE", f"{first}|{third}"]]
        web = app_of("/web", instances=2, constraints=hosts)
        quorate(sets, "service", "apply", write(sets, web))
        assert "with volumes" in quorate(sets, "agent", "drain", first, "--wait", "60")
        service = json.loads(quorate(sets, "service", "status", "web", "-o", "json"))
        assert [(each["hostname"], each["isAvailable"]) for each in service["members"]] == [
            (third, True)
        ] * 2
        refusal = quorate(sets, "agent", "drain", second, status=1)
        assert "/db would have 1 ready member, and its quorum is 2" in refusal
        assert "2 service tasks among them" in quorate(
            sets, "agent", "drain", third, "--plan", "--force"
        )
        quorate(sets, "agent", "drain", third, "--deadline", "0", "--wait", "60")


def test_commands_name_the_volumes_that_survived_a_restore(tmp_path):
    with stateful_cluster(tmp_path, 1) as sets:
        backup, cluster = str(tmp_path / "backup"), sets.cluster
        definitions = {
            "service": app_of("/a/db", container=VOLUME),
            "stateful": app_of("/kv", **SET),
        }
        quorate(sets, "log", "backup", "-o", backup)
        for group, definition in definitions.items():
            assert "warning" not in quorate(sets, group, "apply", write(sets, definition))
        lose_masters(cluster)
        restore_masters(cluster, backup)
        cluster.settle()
        until(lambda: len(cluster.ask("volume", "list")) == 2, "the adoption of the volumes")
        until(lambda: "no services" in cluster.quorate("service", "list").stdout, "the scheduler")
        for group, volume in (("service", "a_db.0."), ("stateful", "kv-0.")):
            output = quorate(sets, group, "apply", write(sets, definitions[group]))
            assert f"gets a new, empty volume, but its earlier volume {volume}" in output
