"""That simulated masters are held to the same state at an index."""

import pytest

from master.core.state import State
from tests.simulation.cluster.checkers import BrokenPromiseError, States


def test_other_state_at_an_index_is_found() -> None:
    states = States()
    states.compare("m1", 7, State(launches_next=3))
    states.compare("m2", 8, State(launches_next=4))
    with pytest.raises(BrokenPromiseError, match="m2 and m1 differ at index 7"):
        states.compare("m2", 7, State(launches_next=4))


def test_order_in_which_a_state_was_built_is_no_difference() -> None:
    states = States()
    states.compare("m1", 7, State(weights={"web": 2000, "batch": 500}))
    states.compare("m2", 7, State(weights={"batch": 500, "web": 2000}))
