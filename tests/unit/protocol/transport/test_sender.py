"""What is queued for many peers: when it leaves."""

from collections.abc import Iterator

import pytest

from protocol.transport.sender import FlushQueue
from tests.unit.rlog.virtual_loop import VirtualLoop


@pytest.fixture
def loop() -> Iterator[VirtualLoop]:
    made = VirtualLoop()
    yield made
    made.close()


def test_all_that_is_queued_leaves_in_the_next_turn(loop: VirtualLoop) -> None:
    flushes, left = FlushQueue(), list[str]()

    def queue() -> list[str]:
        flushes.add(lambda: left.append("a"))
        flushes.add(lambda: left.append("b"))
        return list(left)

    assert loop.call(queue) == []
    loop.settle()
    assert left == ["a", "b"]


def test_what_was_asked_to_leave_sooner_leaves_once(loop: VirtualLoop) -> None:
    flushes, left = FlushQueue(), list[str]()

    def retry_soon() -> list[str]:
        flushes.add(lambda: left.append("a"))
        flushes.make()
        return list(left)

    assert loop.call(retry_soon) == ["a"]
    loop.settle()
    assert left == ["a"]
