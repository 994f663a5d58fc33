"""A capture of a cluster's traffic contains no task command, stored value or secret."""

import asyncio
import base64
import json

import pytest

from protocol.credentials import load_credentials
from tests.integration.encryption.capture import capturing
from tests.integration.encryption.daemons import ADMIN_SECRET, MASTER_SECRET, Daemons
from tests.support.netns import run_apart
from tests.support.secure_cluster import secure_cluster

COMMAND, TASK_SECRET = "the-command-of-the-task", "the-secret-of-the-task"
MASTERS_VALUE, LOG_VALUE = "the-value-on-the-masters", "the-value-in-the-log"
PRIVATE = {COMMAND, TASK_SECRET, MASTERS_VALUE, LOG_VALUE}


def use_cluster(daemons):
    daemons.write_private("secrets/key", TASK_SECRET)
    script = f"echo {COMMAND}; cat secrets/key"
    output = daemons.quorate("run", "--secret", "key", "--shell", "--", script)
    assert output.split() == [COMMAND, TASK_SECRET]
    daemons.quorate("state", "put", "space", "key", MASTERS_VALUE)
    daemons.quorate("state", "put", "space", "key", LOG_VALUE, "--log", daemons.log)


def test_capture_of_a_cluster_with_default_settings_shows_only_tls(tmp_path):
    def body(_):
        with capturing() as capture, Daemons(tmp_path, masters=3) as daemons:
            use_cluster(daemons)
        assert not capture.readable({*PRIVATE, ADMIN_SECRET, MASTER_SECRET})
        for address in (*daemons.masters, daemons.agent, daemons.log):
            assert any(stream.startswith(b"\x16\x03") for stream in capture.sent_to(address))

    run_apart(body)


def test_capture_of_a_secured_cluster_with_schedulers_shows_no_command_or_secret(tmp_path):
    definition = tmp_path / "service.json"
    service = {"id": "/web", "cmd": f"echo {COMMAND}; sleep 600", "env": {"KEY": TASK_SECRET}}
    definition.write_text(json.dumps(service | {"cpus": 0.1, "mem": 32}))

    def body(_):
        with capturing() as capture, secure_cluster(tmp_path / "cluster") as cluster:
            asyncio.run(cluster.embedded.start_schedulers(["services", "cron"]))
            applied = cluster.quorate("service", "apply", str(definition))
            assert applied.returncode == 0, applied.stderr
            (task,) = cluster.ask("task", "list")
            executed = cluster.quorate("exec", task["task_id"], "--", "printenv", "KEY")
            assert executed.stdout == f"{TASK_SECRET}\n", executed.stderr
            credentials = load_credentials(cluster.embedded.target.credentials)
        secrets = {name: credentials.secret_of(name) for name in credentials.principals}
        basic = {base64.b64encode(":".join(each).encode()).decode() for each in secrets.items()}
        assert not capture.readable({COMMAND, TASK_SECRET, *secrets.values(), *basic})
        for address in cluster.embedded.addresses:
            assert capture.sent_to(address)

    run_apart(body)


@pytest.mark.long
def test_capture_without_tls_shows_the_same_data(tmp_path):
    def body(_):
        with capturing() as capture, Daemons(tmp_path, masters=3, disable_tls=True) as daemons:
            use_cluster(daemons)
        assert capture.readable(PRIVATE) == PRIVATE

    run_apart(body)
