"""`quorate doctor` reports the use of the schedulers' stores."""

import asyncio
import json

import pytest

from quorate.cli.commands.deploy.scheduler_checks import RoleUse, StorageUse, check_storage
from tests.support.clusters import running_cluster


def test_role_near_its_limit_gets_a_warning_with_the_remedy():
    roles = [RoleUse("data", 1 << 20, 9 << 20), RoleUse("web", 29 << 20, 30 << 20)]
    summary, warning = check_storage("cron", StorageUse(30 << 20, 41 << 20, False, "ask", roles))
    assert (summary.status, warning.status) == ("ok", "warning")
    assert summary.text.startswith("cron uses 30.0 of 41.0 MiB (by role: data 1.0 of 9.0 MiB, web")
    assert warning.text == "the role web uses 29.0 of 30.0 MiB in cron"
    assert warning.remedy.endswith("or ask")


def test_work_in_a_role_that_the_scheduler_lacks_gets_a_warning():
    use = StorageUse(1 << 10, 8 << 10, False, "ask", [], lost_roles=("web",))
    summary, warning = check_storage("cron", use)
    assert summary.text == "cron uses 1.0 of 8.0 KiB"
    assert warning.text == "cron cannot start its work in these roles: web"


@pytest.mark.parametrize("is_secure", [True, pytest.param(False, marks=pytest.mark.long)])
def test_doctor_asks_each_scheduler(tmp_path, is_secure):
    settings = ["scheduler_bytes_max=4194304"]
    with running_cluster(1, 0, tmp_path, settings, is_secure=is_secure) as cluster:
        asyncio.run(cluster.embedded.start_schedulers(["services", "cron"]))
        checks = json.loads(cluster.quorate("doctor", "--only", "cluster", "-o", "json").stdout)
    found = [(c["status"], c["text"].partition(" (")[0]) for c in checks if c["name"] == "storage"]
    assert sorted(found) == [
        ("ok", "cron uses 0.0 of 4.0 MiB"),
        ("ok", "services uses 0.0 of 4.0 MiB"),
    ]
