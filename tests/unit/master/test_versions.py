"""The log of every version so far is read, and what is new since a release says so."""

from typing import get_args

import pytest

from master.core import invariants, snapshot
from master.core.events import Event, FrameworkSubscribed, TaskLaunched, TaskUpdated
from master.core.log_versions import FIELDS
from master.core.snapshot import digest, load
from protocol.messages.values import TaskDescription, TaskStatus, TaskTotals, Uri
from rlog.core.versions import needed_by
from tests.unit.master.recording import DIRECTORY, RELEASED, fold, made_of, recorded, schema

VERSIONS = sorted(int(path.stem) for path in DIRECTORY.glob("*.json"))


def test_every_version_is_recorded() -> None:
    """`python -m tests.unit.master.recording` does it."""
    assert list(range(1, snapshot.VERSION + 1)) == VERSIONS
    assert RELEASED <= snapshot.VERSION


@pytest.mark.parametrize("version", VERSIONS)
def test_schema_only_grows(version: int) -> None:
    """Members keep their place on the wire, and new ones come after them."""
    now = schema()
    for noun, members in recorded(version)["schema"].items():
        assert now[noun][: len(members)] == members, noun


@pytest.mark.parametrize("version", VERSIONS)
def test_log_of_a_version_is_read(version: int) -> None:
    log = [bytes.fromhex(entry) for entry in recorded(version)["log"]]
    for count in range(len(log) + 1):
        invariants.check(fold(log[:count]))


@pytest.mark.parametrize("version", VERSIONS)
def test_snapshot_of_a_version_is_the_log_it_stands_for(version: int) -> None:
    written = recorded(version)
    log = [bytes.fromhex(entry) for entry in written["log"]]
    loaded = load(bytes.fromhex(written["snapshot"]["content"]))
    invariants.check(loaded)
    assert digest(loaded) == digest(fold(log[: written["snapshot"]["entries"]]))


def unsaid(released: dict[str, list[str]]) -> list[str]:
    """Return the events that have grown since a release, and do not say which version they need."""
    return [
        event.__name__
        for event in get_args(Event)
        if event not in snapshot.SINCE
        and any(released.get(noun) != now for noun, now in made_of(event.__name__).items())
    ]


def test_event_that_has_grown_since_the_release_says_which_version_it_needs() -> None:
    """Or a master of before would drop what it lacks, and hold another state than the rest."""
    assert not RELEASED or unsaid(recorded(RELEASED)["schema"]) == []


def test_growth_is_noticed_at_any_depth() -> None:
    released = schema()
    assert unsaid(released) == []
    del released["master/events.capnp:WeightSet"]
    released["protocol/values.capnp:Quantity"].pop()
    assert {"WeightSet", "QuotaSet"} <= set(unsaid(released))


def test_every_field_added_to_an_event_since_version_1_has_its_version():
    old, now = recorded(1)["schema"], schema()
    added = {
        member.split()[0].lower()
        for noun, members in old.items()
        if not noun.endswith(":Event")
        for member in now[noun][len(members) :]
        if " " in member  # Members of enums have no type.
    }
    paths = (path for fields in FIELDS.values() for path in fields)
    assert added <= {path.rpartition(".")[2].replace("_", "") for path in paths}


@pytest.mark.parametrize(
    ("event", "version"),
    [
        (FrameworkSubscribed(name="web"), 1),
        (FrameworkSubscribed(web_url="http://web"), 2),
        (TaskLaunched(description=TaskDescription(uris=(Uri("a"),))), 1),
        (TaskLaunched(description=TaskDescription(uris=(Uri("a"), Uri("b", is_shared=True)))), 2),
        (TaskLaunched(waited_ns=1), 2),
        (TaskUpdated(TaskStatus(usage=TaskTotals())), 1),
        (TaskUpdated(TaskStatus(usage=TaskTotals(cpu_ns=1))), 2),
    ],
)
def test_new_field_needs_its_version_only_while_it_is_set(event, version):
    assert needed_by([event], snapshot.SINCE) == version
