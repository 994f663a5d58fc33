"""Assign the tasks of a gang to the offers that `Driver.request_gang` produces."""

from collections.abc import Sequence
from itertools import islice

from protocol.messages.framework import Offer, Want
from schedulers.matching import Demand, Placement, claim, want_all


def match_gang(
    offers: Sequence[Offer], demands: Sequence[Demand]
) -> dict[str, tuple[Placement, ...]] | None:
    """Return the placements of all demands by agent ID, or None if the offers do not hold them.

    The request must have been `want_all(demands)`. If the result is None, the offers were
    made before that request arrived. The masters rescind them, so they need no answer.
    """
    kinds: dict[tuple[Want, ...], list[Demand]] = {}
    for demand in demands:
        kinds.setdefault(want_all([demand]), []).append(demand)
    queues = [iter(each) for each in kinds.values()]
    placements: dict[str, tuple[Placement, ...]] = {}
    for offer in offers:
        if len(offer.gang_counts) != len(queues) or offer.agent_id in placements:
            return None
        left, placed = offer.resources, []
        for queue, count in zip(queues, offer.gang_counts, strict=True):
            for demand in islice(queue, count):
                if (resources := claim(offer, left, demand)) is None:
                    return None
                left = left - resources
                placed.append(Placement(demand, resources))
        placements[offer.agent_id] = tuple(placed)
    return placements if sum(map(len, placements.values())) == len(demands) else None
