"""Spaces as a test uses them: decided upon, folded and checked at once."""

from typing import Any

from protocol.support.decision import Refused
from rlog.client.consistent_read import items_of
from rlog.kv import leases
from rlog.kv import transactions as changes
from rlog.kv.commands import ChangeSpace, apply, decide
from rlog.kv.invariants import check
from rlog.kv.messages import AcquireLease, Change, Changes, Fetch, Fetched, ReadChanges, Transact
from rlog.kv.packed import pack_names
from rlog.kv.reads import view
from rlog.kv.records import SECOND_NS, SpaceLimits, SpaceReason, Spaces


class House:
    """Spaces that are decided upon and folded at once, and checked after each event."""

    def __init__(self, limits: SpaceLimits | None = None) -> None:
        self.spaces, self.limits = Spaces(), limits or SpaceLimits()

    def fold(self, *events: Any) -> None:
        for event in events:
            apply(self.spaces, event)
            check(self.spaces)

    def transact(self, call: Transact, principal: str = "p") -> int | SpaceReason:
        found = changes.decide_transact(self.spaces, call, principal, self.limits)
        if isinstance(found, Refused):
            return reason_of(found)
        self.fold(*found[0])
        return found[1]

    def store(self, key: str, value: bytes = b"v", **how: Any) -> int | SpaceReason:
        change = Change(key, value, lease=how.pop("lease", ""))
        return self.transact(Transact(1, "s", changes=(change,), **how))

    def acquire(self, holder: str, name: str = "lead", ttl_ns: int = SECOND_NS) -> Any:
        call = AcquireLease(1, "s", name, holder, ttl_ns)
        found = leases.decide_acquire(self.spaces, call, "p", self.limits)
        if isinstance(found, Refused):
            return reason_of(found)
        self.fold(*found[0])
        return found[1]

    def do(self, command: ChangeSpace) -> Any:
        found = decide(self.spaces, command, 0, self.limits)
        assert not isinstance(found, Refused), found
        self.fold(*found.events)
        return found.reply

    def fetch(self, *keys: str) -> dict[str, tuple[bytes, int]]:
        found = view(self.spaces, Fetch(1, "s", pack_names(keys)), "p")
        assert isinstance(found, Fetched)
        return {item.key: (item.value, item.version) for item in items_of(found)}

    def changes(self, after: int, prefix: str = "") -> Changes | SpaceReason:
        found = view(self.spaces, ReadChanges(1, "s", prefix, after), "p")
        if isinstance(found, Refused):
            return reason_of(found)
        assert isinstance(found, Changes)
        return found


def reason_of(refused: Refused) -> SpaceReason:
    assert isinstance(refused.reason, SpaceReason)
    assert refused.text
    return refused.reason
