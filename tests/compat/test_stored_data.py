"""The current code reads the whole content of the data that each release wrote."""

import json

import msgspec
import pytest

from schedulers.run import run_journal

from .current import MACHINES, open_log
from .deployment import Deployment
from .stored_state import decode_plain, find_differences, read_states


@pytest.mark.parametrize("daemon", MACHINES)
def test_snapshot_and_later_entries_give_the_recorded_state(data, daemon):
    with open_log(data, daemon) as archive:
        recorded = archive.snapshot_content(), (data / f"expected/{daemon}.state").read_bytes()
        current = read_states(archive, MACHINES[daemon]())
    for old, new in zip(recorded, current, strict=True):
        assert find_differences(decode_plain(daemon, old), decode_plain(daemon, new)) == []


def test_commands_print_the_recorded_json_for_directories_and_backups(data):
    recorded = json.loads((data / "expected/queries.json").read_text())
    current = {command: Deployment(data).query(command) for command in recorded}
    assert find_differences(recorded, current) == []


def test_journal_of_a_kept_run_is_decoded_whole(data):
    state = decode_plain("master", (data / "expected/master.state").read_bytes())
    batches = state["spaces"]["by_name"]["run/late"]["journals"][run_journal.JOURNAL]["batches"]
    records = [batch["records"]["contents"] for batch in batches]  # one record in each batch
    recorded = [json.loads(record) for record in records]
    assert [each["type"] for each in recorded] == ["begun", "registered", "ended"]
    entries = [msgspec.json.decode(record, type=run_journal.Entry) for record in records]
    assert find_differences(recorded, json.loads(msgspec.json.encode(entries))) == []


def test_lost_keys_and_changed_values_are_reported():
    recorded = {"kept": [{"a": 1, "b": 2}], "short": [1, 2]}
    current = {"kept": [{"a": 3, "added": 2}], "short": [1]}
    assert find_differences(recorded, current) == [
        "$.kept.0.b is missing",
        "$.kept.0.a was 1, is 3",
        "$.short was [1, 2], is [1]",
    ]
