"""`quorate run` picks the masters' most specific explanation of a delay."""

import asyncio

import pytest

from protocol.messages.operator import Explanation, Finding
from schedulers.run import operator_queries
from schedulers.task_io import queries

SHORTAGE = Finding("web", "SHORTAGE", "no agent offers cpus:2")
QUOTA = Finding("web", "QUOTA_BLOCKS", "the quota of role web limits it to cpus:1")
LIMIT = Finding("web", "LIMIT_REACHED", "web has cpus:1 of its limit of cpus:1")


@pytest.mark.parametrize(
    ("findings", "expected"),
    [
        ((SHORTAGE, QUOTA, LIMIT), f"{QUOTA.text}; `quorate quota list` shows the quotas"),
        ((LIMIT,), f"{LIMIT.text}; `quorate quota list` shows the quotas"),
        ((SHORTAGE,), f"{SHORTAGE.text}; `quorate agent list` shows the available resources"),
        ((Finding("web", "TURN", "position 1"),), ""),
    ],
)
def test_delay_is_explained_with_a_hint(monkeypatch, findings, expected):
    async def query(masters, identity, request):
        return Explanation(0, findings)

    monkeypatch.setattr(queries, "query", query)
    assert asyncio.run(operator_queries.find_shortage((), None, "fw-1")) == expected
