"""The registrar: events and states as bytes and back; what cannot be read stops the node."""

import pytest

from master.codec import encode_batch
from master.core import snapshot as versions
from master.core.events import AgentUnreachable, Batch, WeightSet
from master.core.roles.weights import SetWeight
from master.state_machine import MasterStateMachine
from protocol.errors import CorruptLog, NewerLog
from protocol.model.reasons import Reason
from protocol.support.decision import Refused
from rlog.core.versions import OldestMember, no_other_members

WEIGHT = WeightSet("web", 500)


def test_registrar_reads_back_the_batch_it_wrote() -> None:
    registrar = MasterStateMachine()
    events = (WeightSet("analytics", 2000), WeightSet("web", 500))
    assert registrar.decode(registrar.encode(7, events)) == (7, events)


def test_registrar_reads_back_the_state_it_wrote() -> None:
    registrar = MasterStateMachine()
    state = registrar.empty()
    registrar.apply(state, WeightSet("analytics", 2000))
    assert registrar.load(registrar.dump(state)) == state


@pytest.mark.parametrize("content", [b"", b"\x01", b"\x01\xff", b"\x00\x80", b"\xff\x80"])
def test_registrar_refuses_a_snapshot_it_cannot_read(content: bytes) -> None:
    with pytest.raises(CorruptLog, match="snapshot"):
        MasterStateMachine().load(content)


def test_registrar_refuses_an_entry_it_cannot_read() -> None:
    with pytest.raises(CorruptLog, match="entry"):
        MasterStateMachine().decode(b"\x00" * 9)


# Later versions


def grow(patch: pytest.MonkeyPatch, version: int = 2) -> None:
    """Let this be a program of the given version, in which weights are new."""
    patch.setattr(versions, "VERSION", version)
    patch.setattr(versions, "SINCE", {WeightSet: lambda event: version if event.role else 1})


@pytest.fixture
def later(monkeypatch: pytest.MonkeyPatch) -> None:
    grow(monkeypatch)


def entry_and_snapshot() -> tuple[bytes, bytes]:
    """Return what a later program writes."""
    registrar = MasterStateMachine()
    state = registrar.empty()
    registrar.apply(state, WEIGHT)
    return registrar.encode(7, (WEIGHT,)), registrar.dump(state)


def test_registrar_reads_back_what_a_later_version_wrote(later: None) -> None:
    entry, snapshot = entry_and_snapshot()
    assert MasterStateMachine().decode(entry) == (7, (WEIGHT,))
    assert MasterStateMachine().load(snapshot).version == 2


def test_registrar_stops_at_what_a_later_version_wrote() -> None:
    with pytest.MonkeyPatch.context() as patch:
        grow(patch, 4)
        entry, snapshot = entry_and_snapshot()
    with pytest.raises(NewerLog, match="an entry of the log has version 4, but this"):
        MasterStateMachine().decode(entry)
    with pytest.raises(NewerLog, match="a snapshot of the log has version 4"):
        MasterStateMachine().load(snapshot)


def test_later_version_writes_what_the_first_understands_as_that_would(later: None) -> None:
    registrar = MasterStateMachine()
    entry = registrar.encode(7, (AgentUnreachable("a1"),))
    assert entry == encode_batch(Batch(7, (AgentUnreachable("a1"),)))


@pytest.mark.parametrize(
    ("slowest", "of_log", "text"),
    [
        (OldestMember("m2:7000", 2), 1, ""),
        (OldestMember("m2:7000", 1), 1, "m2:7000 supports versions up to 1; upgrade m2:7000 first"),
        (OldestMember("m2:7000", 0), 1, "start or remove m2:7000"),
        (OldestMember("m2:7000", 0), 2, ""),
        (no_other_members(), 1, ""),
    ],
)
def test_later_version_decides_only_what_all_understand(
    later: None, slowest: OldestMember, of_log: int, text: str
) -> None:
    registrar = MasterStateMachine(slowest=lambda: slowest)
    state = registrar.empty()
    state.version = of_log
    outcome = registrar.decide(state, SetWeight("web", 2000), 1)
    assert isinstance(outcome, Refused) == bool(text)
    if isinstance(outcome, Refused):
        assert outcome.reason is Reason.UPGRADE_UNFINISHED
        assert text in outcome.text
