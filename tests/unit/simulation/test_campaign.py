"""Seeds are dealt to the worlds by what they cost."""

import pytest

from tests.simulation.engine.campaign import COSTS_S, deal


@pytest.mark.parametrize("count", [0, 1, 50, 10_000])
def test_every_seed_is_dealt(count: int) -> None:
    assert sum(deal(count).values()) == count


def test_each_world_gets_its_share_of_the_time() -> None:
    costs = [COSTS_S[world] * count for world, count in deal(10_000).items()]
    assert [round(5 * cost / sum(costs), 2) for cost in costs] == [3, 1, 1]
