"""`quorate secret` on a real cluster: from a team's value to its task, and through a rotation."""

import json
import re

import pytest

from protocol.security.secrets_key import new_key_file
from protocol.support.private_files import replace_private
from tests.support.secure_cluster import add_user, quorate_as, secure_cluster

VALUE = "correct horse battery staple"


@pytest.mark.long
def test_value_reaches_only_the_task_and_survives_a_rotation_of_the_key(tmp_path):
    key_file, source, backup = tmp_path / "keys", tmp_path / "value", tmp_path / "cluster/backup"
    replace_private(key_file, first := new_key_file())
    source.write_text(VALUE)
    settings = [f"secrets_key={key_file}"]
    with secure_cluster(tmp_path / "cluster", settings=settings) as cluster:
        team = add_user(cluster, "web-team", "developer", "web", os_users=("*",))

        def succeed(*arguments, user=cluster.embedded.target):
            result = quorate_as(cluster, user, *arguments)
            assert result.returncode == 0, result.stdout + result.stderr
            return result.stdout

        stored = succeed("secret", "set", "db/main", "--role=web", f"--file={source}", user=team)
        assert stored == "set secret db/main of role web to version 1\n"
        key_id = re.search(r"added key (\w+)", succeed("secret", "add-key", str(key_file)))[1]
        assert f"key {key_id} now encrypts 1 secret" in succeed("secret", "rotate-key")
        [view] = json.loads(succeed("secret", "list", "-o", "json", user=team))
        assert (view["name"], view["version"], view["key_id"]) == ("db/main", 1, key_id)
        script = f'test "$(wc -c < secrets/db/main)" = {len(VALUE)}'
        succeed("run", "--role=web/shop", "--secret=db/main", "--shell", "--", script, user=team)
        succeed("log", "backup", "-o", str(backup))
        replace_private(key_file, first)
        report = cluster.quorate("doctor", "--only", "cluster")
        assert report.returncode and f"without key {key_id}" in " ".join(report.stdout.split())
    for path in filter(lambda path: path.is_file(), (tmp_path / "cluster").rglob("*")):
        assert VALUE.encode() not in path.read_bytes(), path
