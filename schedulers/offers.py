"""Track a scheduler's open offers and the pending calls that use them."""

from collections.abc import Iterable, Sequence

from protocol.messages.framework import Accept, Offer
from schedulers.calls import Call

VOID_OFFER = frozenset({"UNKNOWN_OFFER", "LOST_OFFER", "FOREIGN_OFFER", "OFFER_TAKEN"})


class OfferTracker:
    """Holds each offer until it is consumed or rescinded."""

    def __init__(self) -> None:
        self.open: dict[str, Offer] = {}
        self._used: dict[int, tuple[Offer, ...]] = {}  # Keyed by the number of the pending call.

    def add(self, offers: Iterable[Offer]) -> None:
        """Record new offers."""
        self.open.update((offer.offer_id, offer) for offer in offers)

    def use(self, call: int, offers: Sequence[Offer | str]) -> None:
        """Assign offers to a call until the masters respond to it."""
        popped = (self.open.pop(offer_id, None) for offer_id in ids_of(offers))
        self._used[call] = tuple(offer for offer in popped if offer is not None)

    def settle(self, call: int) -> None:
        """Drop the offers of a call that succeeded."""
        self._used.pop(call, None)

    def reopen(self, number: int, call: Call | None, reason: str) -> tuple[str, ...]:
        """Reopen the offers of a refused call if they are still valid, and return their IDs."""
        used = self._used.pop(number, ())
        if not isinstance(call, Accept) or reason in VOID_OFFER:
            return ()
        self.add(used)
        return tuple(offer.offer_id for offer in used)

    def rescind(self, offers: Sequence[str]) -> tuple[str, ...]:
        """Remove these offers, and return the IDs of those that were open."""
        return tuple(each for each in offers if self.open.pop(each, None) is not None)

    def forget_calls(self) -> None:
        """Drop the offers of all pending calls after a lost connection."""
        self._used.clear()


def ids_of(offers: Sequence[Offer | str]) -> tuple[str, ...]:
    """Return the IDs for a sequence of offers or offer IDs."""
    return tuple(each if isinstance(each, str) else each.offer_id for each in offers)
