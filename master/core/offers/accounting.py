"""Accounting of the resources in open offers.

Of a set of shared offers, only the primary is charged. Revocable offers are charged separately.
"""

from collections.abc import Callable
from dataclasses import replace

from master.core.records import Offer, unreserved_quantities
from master.core.state import (
    LeaderState,
    State,
    charge_revocable,
    charge_role,
    credit_revocable,
    credit_role,
)
from protocol.resources import sum_resources


def charge_offer(state: State, offer: Offer) -> None:
    """Charge an offer's resources to its framework and role."""
    if offer.is_revocable:
        charge_revocable(state, offer.framework_id, offer.role, offer.resources.quantities)
        return
    soft, amounts = state.soft, offer.resources.quantities
    if amounts:  # An offer may contain only volumes.
        charge_role(soft.offered.setdefault(offer.framework_id, {}), offer.role, amounts)
    _account_reserved(soft, offer, charge_role)
    soft.turns.setdefault(offer.framework_id, {})[offer.role] = soft.offers_made
    if soft.ledger is not None:
        unreserved = unreserved_quantities(offer)
        soft.ledger.charge(
            offer.framework_id, offer.role, amounts, unreserved, turn=soft.offers_made
        )


def credit_offer(state: State, offer: Offer) -> None:
    """Release an offer's charge. If it was shared, its first duplicate becomes the primary."""
    if offer.is_revocable:
        credit_revocable(state, offer.framework_id, offer.role, offer.resources.quantities)
        return
    soft, amounts = state.soft, offer.resources.quantities
    if amounts:
        credit_role(soft.offered[offer.framework_id], offer.role, amounts)
        if not soft.offered[offer.framework_id]:
            del soft.offered[offer.framework_id]
    _account_reserved(soft, offer, credit_role)
    if soft.ledger is not None:
        soft.ledger.credit(offer.framework_id, offer.role, amounts, unreserved_quantities(offer))
    _promote_duplicate(state, offer)


def _promote_duplicate(state: State, offer: Offer) -> None:
    soft = state.soft
    rivals = tuple(soft.rivals.pop(offer.id, ()))
    if rivals:
        primary = replace(soft.offers[rivals[0]], rival_of=None)
        soft.offers[primary.id] = primary
        charge_offer(state, primary)
        for each in rivals[1:]:
            soft.offers[each] = replace(soft.offers[each], rival_of=primary.id)
            soft.rivals.setdefault(primary.id, {})[each] = None


def _account_reserved(
    soft: LeaderState,
    offer: Offer,
    update: Callable[[dict[str, dict[str, int]], str, dict[str, int]], None],
) -> None:
    """Update the role's account of reserved resources in offers."""
    if offer.draws:
        drawn = sum_resources(draw.resources for draw in offer.draws)
        update(soft.drawn, offer.role, drawn.quantities)
