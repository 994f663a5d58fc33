"""Who wants the same waits for whoever brings it, and for nobody else."""

from contextlib import ExitStack

import pytest

from agent.fetcher.cancellation import FetchCancelled
from agent.fetcher.transfer import KeyedLock, Transfer

MANY = 100


def test_turns_are_waited_for_by_who_wants_the_same_only() -> None:
    locks, unwanted = KeyedLock(), Transfer(0)
    unwanted.cancellation.cancel()
    with ExitStack() as held:
        for number in range(MANY):
            held.enter_context(locks.take(str(number), unwanted))
        with pytest.raises(FetchCancelled):
            held.enter_context(locks.take("7", unwanted))
    with locks.take("7", unwanted):
        pass
