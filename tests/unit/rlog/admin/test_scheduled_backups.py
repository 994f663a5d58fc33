"""Scheduled backups of a running member, in virtual time."""

from unittest import mock

import pytest

from observability.diagnosis.daemons import check_backups
from rlog.admin.backup import BackupWriter, check_backup, read_backup
from rlog.admin.compact_online import OnlineCompactor
from rlog.admin.scheduled_backups import BackupPolicy, BackupScheduler
from tests.unit.rlog.virtual_members import NAMES, Cluster, append

START_S = 1_800_000_000  # 2027-01-15 08:00:00 UTC
INTERVAL_S = 10


class Member:
    """A single member whose scheduler keeps two backups."""

    def __init__(self, directory):
        self.cluster = Cluster(directory)
        self.site = self.cluster.add(NAMES[0], voters=NAMES[:1])
        self.cluster.wait_for_leader()
        self.directory = directory / "backups"
        self.is_ready = True
        self.wait = self.cluster.wait
        self._began_s = self.cluster.loop.time()

    def now_ns(self):
        return int((START_S + 0.5 + self.cluster.loop.time() - self._began_s) * 1e9)

    def start(self):
        policy = BackupPolicy(str(self.directory), INTERVAL_S, 2)
        self.backups = BackupScheduler(
            self.site.log, "red", policy, lambda: self.is_ready, self.now_ns
        )
        self.call(self.backups.start)
        self.wait(1)

    def stop(self):
        self.cluster.run(self.backups.stop(), self.site)

    def call(self, function):
        async def run():
            function()

        self.cluster.run(run(), self.site)

    def append(self, payload):
        self.cluster.run(append(self.site, payload), self.site)
        self.wait(0.1)

    def files(self):
        return sorted(self.directory.iterdir())

    def seconds(self):
        """Return the seconds since the start at which the existing backups were taken."""
        return [int(path.name.removesuffix("Z.backup")[-2:]) for path in self.files()]


@pytest.fixture
def member(tmp_path):
    member = Member(tmp_path)
    yield member
    member.stop()
    member.cluster.close()


def test_backup_has_the_snapshot_and_the_committed_entries_and_is_private(member):
    member.append(b"early")
    member.call(lambda: OnlineCompactor(member.site.log).begin(lambda outcome: None))
    member.wait(1)
    member.append(b"late")
    member.start()
    [path] = member.files()
    with path.open("rb") as file:
        blocks = list(read_backup(file))
    header = check_backup(blocks)
    assert header.committed == member.site.log.committed
    assert header.snapshot.size
    assert blocks[-2][-1].command.endswith(b"late")
    assert path.stat().st_mode & 0o777 == 0o600
    assert path.name == f"red-{member.site.log.cluster_id}-m1_7000-20270115T080001Z.backup"


def test_only_the_newest_backups_are_kept_and_a_restart_continues_the_schedule(member):
    member.start()
    member.wait(3 * INTERVAL_S)
    assert member.seconds() == [20, 30]
    member.stop()
    member.start()
    assert member.seconds() == [20, 30]
    member.wait(INTERVAL_S)
    assert member.seconds() == [30, 40]


def test_files_of_other_members_and_clusters_are_kept_and_own_partial_files_are_not(member):
    member.directory.mkdir()
    own = f"red-{member.site.log.cluster_id}"
    others = [
        "notes",
        "red-0123-m1_7000-20200101T000000Z.backup",
        f"{own}-m2_7000-20200101T000000Z.backup",
    ]
    partial = member.directory / f"{own}-m1_7000-20200101T000000Z.backup.part"
    for path in (partial, *(member.directory / name for name in others)):
        path.touch()
    member.start()
    member.wait(3 * INTERVAL_S)
    assert len(member.files()) == len(others) + 2
    assert not partial.exists()


def test_member_that_is_not_ready_takes_no_backup_and_reports_the_age(member):
    member.start()
    member.is_ready = False
    member.wait(90)
    assert member.seconds() == [0]
    assert check_backups(member.backups, member.now_ns()).status == "warning"


def test_failed_backup_deletes_nothing_is_reported_and_is_retried(member):
    member.start()
    member.wait(INTERVAL_S)
    with mock.patch.object(BackupWriter, "close", side_effect=OSError(28, "No space left")):
        member.wait(2 * INTERVAL_S)
    assert member.seconds() == [0, 10]
    check = check_backups(member.backups, member.now_ns())
    assert (check.status, check.text[-13:]) == ("error", "No space left")
    member.wait(INTERVAL_S)
    assert member.seconds() == [10, 40]
    assert check_backups(member.backups, member.now_ns()).status == "ok"
