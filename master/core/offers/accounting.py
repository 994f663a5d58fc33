"""Accounting of the resources in open offers.

Of a set of shared offers, only the primary is charged. Revocable offers are charged separately.
"""

from collections.abc import Callable
from dataclasses import replace

from master.core.records import Offer, unreserved_quantities
from master.core.state import (
    Soft,
    State,
    charge_borrower,
    charge_role,
    credit_borrower,
    credit_role,
)
from protocol.resources import sum_resources


def lend(state: State, offer: Offer) -> None:
    """Charge an offer's resources to its framework and role."""
    if offer.is_revocable:
        charge_borrower(state, offer.framework_id, offer.role, offer.resources.quantities)
        return
    soft, amounts = state.soft, offer.resources.quantities
    if amounts:  # An offer may contain only volumes.
        charge_role(soft.offered.setdefault(offer.framework_id, {}), offer.role, amounts)
    _note_draws(soft, offer, charge_role)
    soft.turns.setdefault(offer.framework_id, {})[offer.role] = soft.offers_made
    if soft.ledger is not None:
        unreserved = unreserved_quantities(offer)
        soft.ledger.charge(
            offer.framework_id, offer.role, amounts, unreserved, turn=soft.offers_made
        )


def take_back(state: State, offer: Offer) -> None:
    """Release an offer's charge. If it was shared, its first duplicate becomes the primary."""
    if offer.is_revocable:
        credit_borrower(state, offer.framework_id, offer.role, offer.resources.quantities)
        return
    soft, amounts = state.soft, offer.resources.quantities
    if amounts:
        credit_role(soft.offered[offer.framework_id], offer.role, amounts)
        if not soft.offered[offer.framework_id]:
            del soft.offered[offer.framework_id]
    _note_draws(soft, offer, credit_role)
    if soft.ledger is not None:
        soft.ledger.credit(offer.framework_id, offer.role, amounts, unreserved_quantities(offer))
    _bequeath(state, offer)


def _bequeath(state: State, offer: Offer) -> None:
    soft = state.soft
    rivals = tuple(soft.rivals.pop(offer.id, ()))
    if rivals:
        heir = replace(soft.offers[rivals[0]], rival_of=None)
        soft.offers[heir.id] = heir
        lend(state, heir)
        for each in rivals[1:]:
            soft.offers[each] = replace(soft.offers[each], rival_of=heir.id)
            soft.rivals.setdefault(heir.id, {})[each] = None


def _note_draws(
    soft: Soft, offer: Offer, note: Callable[[dict[str, dict[str, int]], str, dict[str, int]], None]
) -> None:
    """Update the role's account of reserved resources in offers."""
    if offer.draws:
        drawn = sum_resources(draw.resources for draw in offer.draws)
        note(soft.drawn, offer.role, drawn.quantities)
