"""Who wants the same waits for whoever brings it, and for nobody else."""

from contextlib import ExitStack

import pytest

from agent.fetcher.cancellation import Unwanted
from agent.fetcher.transfer import Transfer, Turns

MANY = 100


def test_turns_are_waited_for_by_who_wants_the_same_only() -> None:
    turns, unwanted = Turns(), Transfer(0)
    unwanted.cancellation.cancel()
    with ExitStack() as held:
        for number in range(MANY):
            held.enter_context(turns.take(str(number), unwanted))
        with pytest.raises(Unwanted):
            held.enter_context(turns.take("7", unwanted))
    with turns.take("7", unwanted):
        pass
