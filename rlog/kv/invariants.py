"""Invariants of the key-value state."""

from itertools import pairwise

from rlog.kv import packed
from rlog.kv.records import TOKENS_MAX, Space, Spaces, weigh, weigh_records, weigh_revision
from rlog.kv.watch_history import HISTORY_MAX, HISTORY_WEIGHT_MAX, OWNER_WEIGHT_MAX


def check(spaces: Spaces) -> None:
    """Assert every invariant of the spaces."""
    assert spaces.usage == Spaces(spaces.by_name).usage
    assert all(usage.history_weight <= OWNER_WEIGHT_MAX for usage in spaces.usage.values())
    assert all(0 < len(tokens) <= TOKENS_MAX for tokens in spaces.answered.values())
    for space in spaces.by_name.values():
        _check_items(space)
        _check_history(space)
        _check_journals(space)
        for lease in space.leases.values():
            assert 0 < lease.token <= space.revision
            assert all(key in space.items for key in lease.keys)


def _check_items(space: Space) -> None:
    weights = [weigh(key, stored.value) for key, stored in space.items.items()]
    held = [batch for journal in space.journals.values() for batch in journal.batches]
    assert space.size_bytes == sum(weights) + sum(weigh_records(each.records) for each in held)
    for key, stored in space.items.items():
        assert 0 < stored.version <= space.revision
        assert not stored.lease or key in space.leases[stored.lease].keys


def _check_journals(space: Space) -> None:
    """Assert that batches do not overlap and that all of them precede the next position."""
    for journal in space.journals.values():
        assert 0 < journal.epoch <= space.revision
        assert journal.length == sum(packed.count(each.records) for each in journal.batches)
        for batch in journal.batches:
            assert packed.is_consistent(batch.records)
            assert 0 < batch.first < batch.next <= journal.next
        assert all(one.next <= other.first for one, other in pairwise(journal.batches))


def _check_history(space: Space) -> None:
    numbers = [revision.number for revision in space.history]
    assert numbers == list(range(space.compacted + 1, space.revision + 1))
    assert space.history_weight == sum(map(weigh_revision, space.history))
    assert len(space.history) <= HISTORY_MAX
    assert space.history_weight <= HISTORY_WEIGHT_MAX
