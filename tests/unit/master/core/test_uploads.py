"""The masters' stored content: chunks, limits and expiry."""

from dataclasses import replace

import pytest

from master.core import snapshot
from master.core.agents.registration import RegisterAgent
from master.core.frameworks.lifecycle import SubscribeFramework
from master.core.offers.offers import AcceptOffers
from master.core.settings import SECOND_NS
from master.core.tasks.status_updates import UpdateStatuses
from master.core.uploads import changes, expiry
from master.core.uploads.changes import PROTECTED_NS, StoreChunk
from master.core.uploads.expiry import SWEEP_NS
from protocol.messages.operator import UploadContent
from protocol.messages.values import Container, TaskFile, TaskState
from protocol.model.reasons import Reason
from protocol.model.stored_content import (
    CHUNK_BYTES,
    UPLOAD_BYTES_MAX,
    digest_of_content,
    fingerprint_of,
    hold_key_of,
)
from protocol.model.task_files import TASK_FILES
from rlog.kv.commands import ChangeSpace
from rlog.kv.messages import Change, Transact
from tests.unit.master.leader import (
    Leader,
    acceptance,
    description,
    offers_of,
    registration,
    status,
    subscription,
)

RETENTION_NS = 4 * SWEEP_NS


@pytest.fixture
def leader(monkeypatch):
    monkeypatch.setattr(expiry, "RETENTION_NS", RETENTION_NS)
    monkeypatch.setattr(changes, "ROLE_BYTES_MAX", 3 * changes.CHARGE_BYTES_MIN)
    monkeypatch.setattr(changes, "CLUSTER_BYTES_MAX", 5 * changes.CHARGE_BYTES_MIN)
    return Leader()


def send(leader, content, role="web", offset=0, **fields):
    data = content[offset : offset + CHUNK_BYTES]
    request = UploadContent(0, role, digest_of_content(content), len(content), offset, data)
    return leader.submit(StoreChunk("p", replace(request, **fields)))


def stored(leader, role="web"):
    return [b"".join(each.chunks) for each in leader.state.uploads.get(role, {}).values()]


def hold(leader, content, *, is_released=False):
    fingerprint = fingerprint_of(digest_of_content(content))
    change = Change(hold_key_of(fingerprint), b"" if is_released else fingerprint)
    leader.submit(ChangeSpace("p", Transact(1, "cron", changes=(change,))))


def test_upload_continues_after_a_failover_and_is_in_the_snapshot():
    leader, content = Leader(), b"a" * CHUNK_BYTES + b"end"
    assert send(leader, content, offset=CHUNK_BYTES).reply.stored_bytes == 0
    assert send(leader, content).reply.stored_bytes == CHUNK_BYTES
    leader.crash()
    repeated = send(leader, content)
    assert (repeated.reply.stored_bytes, repeated.events) == (CHUNK_BYTES, ())
    assert send(leader, content, offset=CHUNK_BYTES).reply.stored_bytes == len(content)
    assert send(leader, content, data=b"").reply.stored_bytes == len(content)
    leader.state = snapshot.load(snapshot.dump(leader.state))
    assert (stored(leader), leader.state.version) == ([content], 3)


def test_wrong_chunk_does_not_block_the_digest():
    leader, content = Leader(), b"a" * CHUNK_BYTES + b"end"
    send(leader, content, data=b"b" * CHUNK_BYTES)
    assert send(leader, content, offset=CHUNK_BYTES).reply.stored_bytes == 0
    assert not leader.state.uploads


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"data": b"other"}, Reason.BAD_CONTENT),
        ({"data": b"too long"}, Reason.BAD_CONTENT),
        ({"digest": "md5:1"}, Reason.BAD_CONTENT),
        ({"size_bytes": 0, "data": b""}, Reason.BAD_CONTENT),
        ({"size_bytes": UPLOAD_BYTES_MAX + 1}, Reason.TOO_MANY),
        ({"role": ""}, Reason.BAD_ROLE),
    ],
)
def test_bad_request_is_refused(leader, fields, reason):
    assert send(leader, b"right", **fields).reason is reason


def test_limits_refuse_the_first_request_and_name_the_alternatives(leader):
    for role in ("web", "web/a", "web/b", "db", "ml"):
        send(leader, b"content", role)
    for role, subject in (("web/c", "role web and its sub-roles"), ("db", "the cluster")):
        text = send(leader, b"more", role, data=b"").text
        assert subject in text
        assert "from a URI, or read it from a shared folder" in text


def test_unused_content_makes_room_and_held_content_stays(leader):
    send(leader, b"held")
    hold(leader, b"held")
    for number in range(20):
        assert send(leader, b"%d" % number).reply.stored_bytes
        leader.advance(PROTECTED_NS)
    assert stored(leader) == [b"held", b"18", b"19"]


def test_content_expires_once_its_last_hold_is_gone(leader):
    send(leader, b"held")
    send(leader, b"unused")
    hold(leader, b"held")
    leader.crash()
    leader.advance(3 * RETENTION_NS)
    assert stored(leader) == [b"held"]
    hold(leader, b"held", is_released=True)
    leader.advance(RETENTION_NS - 1)
    assert stored(leader) == [b"held"]
    leader.advance(2 * SWEEP_NS)
    assert not leader.state.uploads
    assert leader.machine.due(leader.state) is None


def test_task_of_a_sub_role_keeps_its_content(leader):
    send(leader, b"script")
    leader.submit(RegisterAgent(replace(registration(), isolation=(TASK_FILES,)), "p", 1))
    leader.submit(SubscribeFramework(subscription("web/shop"), "p", 2))
    leader.advance(SECOND_NS)
    files = (TaskFile("run.sh", digest=digest_of_content(b"script")),)
    task = replace(description(), container=Container(files=files))
    leader.submit(AcceptOffers("fw-1", acceptance(offers_of(leader)[0], task)))
    for sequence, state, left in ((1, TaskState.RUNNING, [b"script"]), (2, TaskState.FAILED, [])):
        leader.submit(UpdateStatuses("a1", (status("t1", state, sequence, 1),)))
        for _ in range(3):
            leader.now_ns += RETENTION_NS
            leader.submit(leader.machine.tick())
        assert stored(leader) == left
