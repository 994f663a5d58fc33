"""Offer filters, with which a framework declares the offers that it can use."""

from collections.abc import Iterable, Sequence

from master.core.records import Agent
from protocol.constraints import format_constraints, is_admitted, number_of
from protocol.messages.framework import OfferFilter
from protocol.messages.values import Constraint
from protocol.model.bounds import check_count, check_texts
from protocol.model.patterns import validate_pattern
from protocol.model.quantities import amounts_of, check_quantities, format_quantities
from protocol.model.reasons import Reason
from protocol.resources import Resources
from protocol.support.decision import Refused

FILTERS_MAX = 64
CONSTRAINTS_MAX = 16
VALUES_MAX = 64
# Across all filters, or across one request. A pattern costs as much to match as many values.
PATTERNS_MAX = 16


def is_filtered(
    filters: Iterable[OfferFilter], role: str, agent: Agent, resources: Resources
) -> bool:
    """Return whether the framework's filters for the role exclude these resources of the agent."""
    has_any = False
    for each in filters:
        if each.role in ("", role):
            has_any = True
            if _matches(each, agent, resources):
                return False
    return has_any


def describe_filters(filters: Iterable[OfferFilter], role: str) -> str:
    """Describe the offers that a role's filters accept."""
    parts = []
    for each in filters:
        if each.role in ("", role):
            least = format_quantities(amounts_of(each.least))
            words = (format_constraints(each.constraints), f"at least {least}" if least else "")
            parts.append(", ".join(filter(None, words)) or "anything")
    return " or ".join(parts)


def check_filters(filters: Sequence[OfferFilter], roles: Sequence[str]) -> Refused | None:
    """Validate the filters of a framework that has these roles."""
    refused = check_count("filters", len(filters), FILTERS_MAX) or check_patterns(
        constraint for each in filters for constraint in each.constraints
    )
    if refused:
        return refused
    for each in filters:
        if each.role and each.role not in roles:
            text = f"a filter refers to role {each.role[:140]!r}, which the framework is not in"
            return Refused(Reason.NOT_ITS_ROLE, text)
        if error := check_quantities(amounts_of(each.least)):
            return Refused(Reason.BAD_RESOURCES, f"a filter's minimum amounts: {error}")
        if refused := check_constraints(each.constraints):
            return refused
    return None


def check_patterns(constraints: Iterable[Constraint]) -> Refused | None:
    """Check the total number of patterns before any of them is compiled."""
    count = sum(bool(each.pattern) for each in constraints)
    return check_count("constraint patterns", count, PATTERNS_MAX)


def check_constraints(constraints: Sequence[Constraint]) -> Refused | None:
    """Validate constraints. They are evaluated for every agent, so their size is bounded."""
    if refused := check_count("constraints in one list", len(constraints), CONSTRAINTS_MAX):
        return refused
    for each in constraints:
        if not each.attribute:
            return Refused(Reason.BAD_NAME, "a constraint has no attribute name")
        if any(bound and number_of(bound) is None for bound in (each.least, each.most)):
            text = f"{each.attribute[:40]} must be compared with a number, such as 3.5"
            return Refused(Reason.BAD_NAME, text)
        texts = ((f"value of {each.attribute[:40]}", value) for value in each.values)
        refused = (
            check_count("values in one constraint", len(each.values), VALUES_MAX)
            or check_texts((("attribute", each.attribute),))
            or check_texts(texts)
            or check_texts((("pattern", each.pattern),))
        )
        if refused:
            return refused
        if each.pattern and (error := validate_pattern(each.pattern)):
            text = f"pattern {each.pattern!r} for {each.attribute}: {error}"
            return Refused(Reason.BAD_NAME, text)
    return None


def _matches(each: OfferFilter, agent: Agent, resources: Resources) -> bool:
    if not is_admitted(each.constraints, agent.id, agent):
        return False
    amounts = resources.quantities
    return all(amounts.get(part.name, 0) >= part.amount for part in each.least)
