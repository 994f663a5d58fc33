"""Restricts agents with scarce resources, such as GPUs, to frameworks that request them."""

from collections.abc import Iterable, Mapping

from master.core.records import Agent
from protocol.messages.framework import OfferFilter
from protocol.model.quantities import amounts_of


def scarce_of(agent: Agent, scarce: frozenset[str]) -> tuple[str, ...]:
    """Return the names of the agent's scarce resources, whether they are in use or not."""
    if not scarce:
        return ()
    return tuple(name for name in sorted(scarce) if name in agent.total.quantities)


def asks_for(names: tuple[str, ...], amounts: Mapping[str, int]) -> bool:
    """Return whether the amounts include one of the named resources, or no names are given."""
    return not names or any(amounts.get(name) for name in names)


def filters_ask_for(names: tuple[str, ...], filters: Iterable[OfferFilter], role: str) -> bool:
    """Return whether an offer filter of the role requires a minimum of a named resource."""
    return any(
        asks_for(names, amounts_of(each.least)) for each in filters if each.role in ("", role)
    )
