"""A snapshot with an unknown key is refused instead of being loaded without that key's data."""

import re

import msgspec
import pytest

from protocol.errors import CorruptLog, NewerLog

from .current import MACHINES
from .marks import only_release
from .stored_state import HEADER_BYTES

pytestmark = only_release("0.1.0")  # Any snapshot will do, because it is written anew.

# For each daemon, paths to records: the state itself, and records nested in dicts and lists.
TASK = ("tasks", 0)
RECORDS = [
    ("master", ()),
    ("master", ("agents", 0)),
    ("master", (*TASK, "description", "container", "network")),
    ("master", ("agents", 0, "attributes", 0)),
    ("master", ("frameworks", 1, "history", 0, "status")),
    ("agent", ()),
    ("agent", (*TASK, "newest")),
    ("rlog", ()),
    ("rlog", ("spaces", "by_name", 0, "journals", 0, "batches", 0, "records")),
]


class Snapshot:
    """A recorded snapshot as plain values that a test can edit."""

    def __init__(self, data, daemon):
        content = (data / f"expected/{daemon}.state").read_bytes()
        self.machine = MACHINES[daemon]()
        # Start from the current format, which may have more keys than the recorded one.
        self.content = self.machine.dump(self.machine.load(content))
        self.header = self.content[: HEADER_BYTES[daemon]]
        self.plain = msgspec.msgpack.decode(self.content[len(self.header) :])

    def record(self, path):
        """Follow a path, in which a number selects the nth value of a dict or a list."""
        value = self.plain
        for step in path:
            is_nth_of_dict = isinstance(step, int) and isinstance(value, dict)
            value = list(value.values())[step] if is_nth_of_dict else value[step]
        return value

    def load(self):
        return self.machine.load(self.header + msgspec.msgpack.encode(self.plain))


@pytest.mark.parametrize(("daemon", "path"), RECORDS)
def test_renamed_key_is_refused(data, daemon, path):
    snapshot = Snapshot(data, daemon)
    record = snapshot.record(path)
    for key in list(record):
        record["renamed"] = record.pop(key)
        with pytest.raises(NewerLog, match=r"unknown key `(.+\.)?renamed`.*version that wrote it"):
            snapshot.load()
        record[key] = record.pop("renamed")


@pytest.mark.parametrize(("daemon", "path"), RECORDS)
def test_added_key_is_refused_unless_it_is_empty(data, daemon, path):
    """An older member reads a newer member's snapshot during a rolling upgrade."""
    snapshot = Snapshot(data, daemon)
    for empty in (0, False, None, "", [], {}, {"inner": {"count": 0}}):
        snapshot.record(path)["added"] = empty
        assert snapshot.machine.dump(snapshot.load()) == snapshot.content
    for value in (1, "text", [0], {"inner": {"count": 1}}):
        snapshot.record(path)["added"] = value
        with pytest.raises(NewerLog, match="added`"):
            snapshot.load()


def test_unknown_key_in_an_optional_record_is_refused(data):
    snapshot = Snapshot(data, "master")
    kill = snapshot.record(TASK)["kill"] = {"reason": 0, "grace_ns": 1, "ordered_ns": 1}
    snapshot.load()
    kill["added"] = 1
    with pytest.raises(NewerLog, match=r"kill\.added`"):
        snapshot.load()


@pytest.mark.parametrize("daemon", ["master", "rlog"])
def test_retired_key_of_an_older_format_is_accepted(data, daemon):
    snapshot = Snapshot(data, daemon)
    space = snapshot.plain["spaces"]["by_name"]["late"]
    space["history_bytes"] = space.pop("history_weight")
    assert snapshot.machine.dump(snapshot.load()) == snapshot.content
    snapshot.plain["added"] = 0
    assert snapshot.machine.dump(snapshot.load()) == snapshot.content


def test_error_gives_the_path_of_the_key(data):
    snapshot = Snapshot(data, "rlog")
    snapshot.plain["spaces"]["by_name"]["late"]["journals"]["events"]["batches"][0]["added"] = 1
    path = "spaces.by_name['late'].journals['events'].batches[0].added"
    with pytest.raises(NewerLog, match=re.escape(f"`{path}`")):
        snapshot.load()


@pytest.mark.parametrize("daemon", ["master", "rlog"])
def test_keys_of_the_leaders_soft_state_are_not_checked(data, daemon):
    snapshot = Snapshot(data, daemon)
    snapshot.plain["soft"] = {"renamed": 1}
    assert snapshot.machine.dump(snapshot.load()) == snapshot.content


@pytest.mark.parametrize("daemon", MACHINES)
def test_older_snapshot_may_lack_a_key(data, daemon):
    snapshot = Snapshot(data, daemon)
    del snapshot.plain["origin"]
    assert snapshot.load().origin == ""


@pytest.mark.parametrize("daemon", MACHINES)
def test_malformed_snapshot_is_still_reported_as_corrupt(data, daemon):
    snapshot = Snapshot(data, daemon)
    with pytest.raises(CorruptLog):
        snapshot.machine.load(snapshot.content[:-5])
    snapshot.plain["tasks" if daemon == "agent" else "spaces"] = "not a record"
    with pytest.raises(CorruptLog):
        snapshot.load()
