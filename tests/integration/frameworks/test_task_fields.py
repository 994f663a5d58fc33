"""Real tasks of a service, a scheduled job and an Aurora job receive their secrets and files."""

import json

import pytest

from protocol.security.secrets_key import new_key_file
from protocol.support.private_files import replace_private
from tests.support.clusters import wait_for
from tests.support.secure_cluster import secure_cluster

CHECK = 'test "$PASSWORD $(cat conf/key) $(cat secrets/db)" = "sesame sesame sesame"'
FIELDS = {
    "cpus": 0.1,
    "mem": 32,
    "env": {"PASSWORD": {"secret": "db"}},
    "secrets": ["db"],
    "files": [{"path": "conf/key", "secret": "db"}, {"path": "check.sh", "content": CHECK}],
}
SERVICE = FIELDS | {
    "id": "/web",
    "command": "exec sleep 600",
    "healthChecks": [
        {"protocol": "COMMAND", "command": {"value": "sh check.sh"}, "intervalSeconds": "1s"}
    ],
}
JOB = FIELDS | {
    "name": "dump",
    "command": ["sh", "check.sh"],
    "schedule": "R/2999-01-01T00:00Z/P1D",
}
AURORA = f"""
jobs = [Job(cluster='c', role='web', environment='prod', secrets=['db'],
            secret_env={{'PASSWORD': 'db'}}, secret_files={{'conf/key': 'db'}},
            task=SimpleTask('check', {CHECK!r})(resources=Resources(cpu=0.1, ram=MB, disk=MB)))]
"""


@pytest.mark.long
def test_tasks_of_each_scheduler_read_their_secret_and_files(tmp_path):
    replace_private(tmp_path / "keys", new_key_file())
    files = {"value": "sesame", "web.json": json.dumps(SERVICE), "dump.json": json.dumps(JOB)}
    for name, text in (files | {"check.aurora": AURORA}).items():
        (tmp_path / name).write_text(text)
    settings = [f"secrets_key={tmp_path / 'keys'}"]
    with secure_cluster(tmp_path / "cluster", settings=settings, task_ports_from=23_300) as cluster:

        def succeed(*arguments):
            result = cluster.quorate(*map(str, arguments))
            assert result.returncode == 0, result.stdout + result.stderr

        flags = ("--listen", "127.0.0.1:0", "--principal", "scheduler", "--role", "web")
        listings = (("service", "list"), ("cron", "list"), ("aurora", "job", "list"))
        for noun, *_ in listings:
            cluster.start(noun, "serve", "--lease", "30", *flags)
        for listing in listings:
            wait_for(lambda each=listing: cluster.quorate(*each).returncode == 0, "the scheduler")
        succeed("secret", "set", "db", "--role=web", "--file", tmp_path / "value")
        succeed("service", "apply", tmp_path / "web.json")
        succeed("cron", "apply", tmp_path / "dump.json")
        succeed("cron", "run", "dump", "--wait")
        create = ("aurora", "job", "create", "c/web/prod/check", tmp_path / "check.aurora")
        succeed(*create, "--wait-until", "FINISHED")
