"""Uploaded content reaches real tasks, and survives the loss of all masters."""

import hashlib
import os

import pytest

from tests.integration.cli.test_log_tools import lose_masters, restore_masters
from tests.support.clusters import running_cluster


@pytest.mark.long
def test_largest_upload_survives_a_snapshot_and_a_restore(tmp_path):
    folder, backup = tmp_path / "app", str(tmp_path / "backup")
    folder.mkdir()
    content = os.urandom((16 << 20) - (20 << 10))
    (folder / "data").write_bytes(content)
    with running_cluster(3, 1, tmp_path / "cluster") as cluster:

        def run(*command):
            ran = cluster.quorate(*command)
            assert ran.returncode == 0, ran.stderr
            return ran.stdout

        run("run", "--upload", str(folder), "--", "true")
        run("log", "compact")
        run("log", "backup", "-o", backup)
        lose_masters(cluster)
        restore_masters(cluster, backup)
        cluster.settle()
        printed = run("run", "--upload", str(folder), "--", "sha256sum", "app/data")
        assert hashlib.sha256(content).hexdigest() in printed
        directory = cluster.embedded.directory / cluster.embedded.masters[0].name
        assert "ContentStored" not in run("log", "export", "--data-dir", str(directory))
        (folder / "more").write_bytes(bytes(1 << 20))
        refused = cluster.quorate("run", "--upload", str(folder), "--", "true")
        assert (refused.returncode != 0, "16 MiB" in refused.stderr) == (True, True)
