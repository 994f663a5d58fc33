"""A principal that reads the log does not receive the values of other principals."""

from types import SimpleNamespace

import pytest

from master.state_machine import MasterStateMachine
from protocol.credentials import Credential, Credentials
from protocol.messages.link import LinkRole
from protocol.messages.operator import (
    EntriesPart,
    LogEntry,
    ReadEntries,
    ReadSnapshot,
    SnapshotPart,
)
from rlog.admin.private_values import HIDDEN, PrivateCopier
from rlog.kv.messages import Change, KeysStored, RecordsAppended, SpaceChanged
from rlog.kv.packed import pack
from rlog.kv.records import Space, Spaces
from rlog.standalone.state_machine import StandaloneStateMachine

TENANT = Credential("s", frozenset({LinkRole.FRAMEWORK, LinkRole.OPERATOR}))
CREDENTIALS = Credentials(
    {
        "owner": TENANT,
        "other": TENANT,
        "admin": Credential("s"),
        "operator": Credential("s", frozenset({LinkRole.OPERATOR})),
    }
)
MASTERS = MasterStateMachine()


def events_with(value):
    return (
        SpaceChanged("space", "", (Change("key", value),)),
        KeysStored("space", "", "key", pack([value])),
        RecordsAppended("space", "journal", "", pack([value])),
    )


def ask(principal, request, machine=MASTERS, owner="owner"):
    """Return the answer to a read of a log that has one entry with the value `secret`."""
    entry = LogEntry(1, 1, b"\0" + machine.encode(7, events_with(b"secret")))

    def answer(request, caller, send):
        is_snapshot = isinstance(request, ReadSnapshot)
        send(SnapshotPart() if is_snapshot else EntriesPart(0, (entry,), 1, 1))

    spaces = Spaces({"space": Space(owner)} if owner else {})
    copier = PrivateCopier(
        SimpleNamespace(answer=answer), machine, lambda: spaces, CREDENTIALS, LinkRole.FRAMEWORK
    )
    answers = []
    copier.answer(request, SimpleNamespace(principal=principal), answers.append)
    (found,) = answers
    return found


def events_in(part, machine=MASTERS):
    return tuple(machine.decode(part.entries[0].command[1:])[1])


@pytest.mark.parametrize("machine", [MASTERS, StandaloneStateMachine()])
@pytest.mark.parametrize("principal", CREDENTIALS.principals)
def test_event_readers_see_only_their_own_values(principal, machine):
    part = ask(principal, ReadEntries(hides_values=True), machine)
    assert events_in(part, machine) == events_with(b"secret" if principal == "owner" else HIDDEN)


def test_values_of_a_removed_space_are_hidden():
    assert events_in(ask("other", ReadEntries(hides_values=True), owner="")) == events_with(HIDDEN)


@pytest.mark.parametrize("read", [ReadEntries(), ReadSnapshot()])
def test_tenant_cannot_copy_a_log_with_foreign_values(read):
    refusal = ask("other", read)
    assert refusal.reason == "NOT_PERMITTED"
    assert "role replica" in refusal.text


@pytest.mark.parametrize("principal", ["owner", "admin", "operator"])
def test_administrators_and_the_only_tenant_copy_everything(principal):
    assert isinstance(ask(principal, ReadSnapshot()), SnapshotPart)
    assert events_in(ask(principal, ReadEntries())) == events_with(b"secret")
