"""Entries in words and as JSON: nothing is left out, nothing secret is shown."""

from collections.abc import Iterator

from master.core.events import FrameworkSubscribed, TaskLaunched, WindowScheduled
from protocol.codegen.reflection import snake
from protocol.messages.values import Container, Image, TaskDescription, Uri
from quorate.cli.commands.log.format import TIMESTAMP_FIELDS, EventLine, describe_entry, lines_of
from quorate.cli.commands.log.log_types import MASTERS
from quorate.cli.output.durations import SECOND_NS
from rlog.kv.messages import KeysStored, RecordsAppended
from rlog.kv.packed import pack
from rlog.messages import Entry
from rlog.raft.membership import (
    bootstrap_command,
    configuration_command,
    noop_command,
    payload_command,
)
from tests.unit.master.core.test_machine import F1, busy_leader, restored_leader
from tests.unit.master.recording import schema

DURATIONS = {
    "completion_ns",
    "cpu_ns",
    "run_ns",
    "waited_ns",
    "cut_off_ns",
    "delay_ns",
    "duration_ns",
    "failover_timeout_ns",
    "grace_ns",
    "interval_ns",
    "kill_grace_ns",
    "lead_ns",
    "timeout_ns",
    "ttl_ns",
}


def entries() -> Iterator[Entry]:
    for index, payload in enumerate(busy_leader().log, 1):
        yield Entry(index, 1, payload_command(payload))


def told() -> list[EventLine]:
    return [each for entry in entries() for each in describe_entry(entry, MASTERS)]


def tell_one(event: object) -> EventLine:
    payload = MASTERS.machine.encode(1, (event,))
    return next(describe_entry(Entry(7, 1, payload_command(payload)), MASTERS))


def test_every_event_is_told_by_its_name() -> None:
    assert [each.name.replace(" ", "") for each in told()] == [
        type(event).__name__.lower() for event in busy_leader().events
    ]


def test_every_kind_of_event_can_be_told() -> None:
    for payload in restored_leader().log:
        for each in describe_entry(Entry(7, 1, payload_command(payload)), MASTERS):
            assert each.name
            assert "\n" not in str(each)


def test_launch_is_told_with_what_a_person_looks_for() -> None:
    launched = next(each for each in told() if each.name == "task launched")
    values = dict(launched.values)
    assert {"framework_id", "agent_id", "task_id", "resources"} <= values.keys()
    assert launched.is_of(("task",))
    assert launched.is_of(("agent", "tasklaunched"))
    assert not launched.is_of(("agent",))
    assert launched.is_about((values["task_id"], values["framework_id"]))
    assert not launched.is_about((values["task_id"], "another"))
    assert launched.is_of(())
    assert launched.is_about(())


def test_event_is_about_all_that_it_names() -> None:
    launched = next(each for each in told() if each.name == "task launched")
    values = dict(launched.values)
    task, agent = values["task_id"], values["agent_id"]
    assert launched.is_about((f"{F1}/{task}",))  # as `quorate ps` has it
    assert not launched.is_about((f"fw-9/{task}",))
    assert not launched.is_about((f"{F1}/{agent}-9",))
    scheduled = tell_one(WindowScheduled("w", ("a1", "a2", "a3", "a4", "a5")))
    assert scheduled.is_about(("a5",))
    assert not scheduled.is_about(("a6",))


def test_moments_are_told_as_such_and_durations_as_durations() -> None:
    start_ns = 1_767_225_600 * SECOND_NS
    scheduled = tell_one(WindowScheduled("w", start_ns=start_ns, grace_ns=90 * SECOND_NS))
    values = dict(scheduled.values)
    assert values == {"name": "w", "start": "2026-01-01T00:00:00.000000Z", "grace": "90s"}


def test_every_time_in_the_log_is_known_as_a_moment_or_a_duration() -> None:
    members = [member.split()[0] for struct in schema().values() for member in struct]
    times = {snake(name) for name in members if name.endswith("Ns")}
    assert times == {*TIMESTAMP_FIELDS, *DURATIONS}


def test_tokens_are_not_shown() -> None:
    subscribed = FrameworkSubscribed(F1, token="of-nobody-else", name="web")
    found = tell_one(subscribed)
    assert not found.is_about(("of-nobody-else",))
    assert dict(found.values) == {"framework_id": "fw-1", "name": "web"}


def test_the_logs_own_entries_are_told() -> None:
    own = [
        Entry(1, 1, bootstrap_command("id")),
        Entry(2, 1, noop_command()),
        Entry(3, 1, configuration_command(("a:1", "b:1"), ("c:1",))),
    ]
    assert [each.name for entry in own for each in describe_entry(entry, MASTERS)] == [
        "log founded",
        "leader began",
        "members changed",
    ]
    last = next(describe_entry(own[2], MASTERS))
    assert dict(last.values) == {"voters": "a:1,b:1", "learners": "c:1"}


def test_words_and_json_have_one_line_each() -> None:
    for entry in entries():
        assert len(list(describe_entry(entry, MASTERS))) == len(list(lines_of(entry, 99, MASTERS)))


def test_records_of_a_journal_are_told_one_by_one() -> None:
    appended = RecordsAppended("s", "j", records=pack([b"a", b"bcd"]))
    entry = Entry(7, 1, payload_command(MASTERS.machine.encode(1, (appended,))))
    assert dict(next(describe_entry(entry, MASTERS)).values)["records"] == '"1_bytes, 3_bytes"'
    [line] = lines_of(entry, 99, MASTERS)
    assert line["fields"]["records"] == ["a", "bcd"]


def test_what_is_stored_can_be_searched_for() -> None:
    stored = KeysStored("s", "", "one\ntwo", pack([b"text", b"\xff"]))
    entry = Entry(7, 1, payload_command(MASTERS.machine.encode(1, (stored,))))
    [line] = lines_of(entry, 99, MASTERS)
    assert line["fields"]["keys"] == ["one", "two"]
    assert line["fields"]["values"] == ["text", {"base64": "/w=="}]


def test_what_lets_others_fetch_is_not_shown() -> None:
    container = Container(image=Image("https://u:word@host/root.tar"))
    uris = (Uri("https://u:word@host/file?signature=word"),)
    description = TaskDescription("t1", uris=uris, container=container)
    event = TaskLaunched(1, F1, description=description)
    payload = MASTERS.machine.encode(1, (event,))
    (line,) = lines_of(Entry(7, 1, payload_command(payload)), 7, MASTERS)
    for text in (str(tell_one(event)), str(line)):
        assert "https://host/file" in text and "https://host/root.tar" in text
        assert "word" not in text
