"""Constraints: which agents will do, by their attributes, their hostnames and their ids."""

import re
from collections.abc import Iterable
from typing import Protocol

from protocol.messages.values import Attribute, Constraint
from protocol.model.patterns import fault_of, matches

HOSTNAME, AGENT = "hostname", "agent"  # what every agent has without saying so
NUMBER = re.compile(r"(\d{1,15})(?:\.(\d{1,3}))?", re.ASCII)
SIGN = re.compile(r">=|<=|!=|!~|=|~")
SPAN = re.compile(r"(\d{1,15})-(\d{1,15})", re.ASCII)


class Described(Protocol):
    """What an agent, or an offer of its resources, says of the machine."""

    @property
    def hostname(self) -> str: ...

    @property
    def attributes(self) -> tuple[Attribute, ...]: ...


def is_admitted(constraints: Iterable[Constraint], agent_id: str, described: Described) -> bool:
    """Whether an agent meets all of the constraints; an attribute that it lacks has no value."""
    return all(_admits(each, agent_id, described) for each in constraints)


def parse_constraint(text: str) -> Constraint:
    """Return what `rack=r1,r2`, `zone!=a`, `gen>=3` or `hostname~db-.*` says.

    Raises: ValueError saying what is expected.
    """
    found = SIGN.search(text)
    name, values = (text[: found.start()], text[found.end() :]) if found else ("", "")
    if not found or not name.strip() or not values.strip():
        forms = "rack=r1,r2, zone!=a, gen>=3 or hostname~db-.*"
        raise ValueError(f"constraint {text!r} is not of the form {forms}")
    sign = found[0]
    if sign in ("~", "!~"):
        pattern = values.strip()
        if fault := fault_of(pattern):
            raise ValueError(f"constraint {text!r} has a pattern that is none: {fault}")
        return Constraint(name.strip(), pattern=pattern, is_negated=sign == "!~")
    if sign in (">=", "<="):
        bound = values.strip()
        if number_of(bound) is None:
            raise ValueError(f"constraint {text!r} compares with what is no number such as 3.5")
        least, most = (bound, "") if sign == ">=" else ("", bound)
        return Constraint(name.strip(), least=least, most=most)
    parts = tuple(part.strip() for part in values.split(",") if part.strip())
    return Constraint(name.strip(), parts, is_negated=sign == "!=")


def format_constraints(constraints: Iterable[Constraint]) -> str:
    """Return the constraints as people write them."""
    return ", ".join(map(format_constraint, constraints))


def format_constraint(constraint: Constraint) -> str:
    """Return the text that `parse_constraint` reads back."""
    if constraint.pattern:
        return f"{constraint.attribute}{'!~' if constraint.is_negated else '~'}{constraint.pattern}"
    if constraint.least or constraint.most:
        bounds = ((">=", constraint.least), ("<=", constraint.most))
        told = " and ".join(
            f"{constraint.attribute}{sign}{bound}" for sign, bound in bounds if bound
        )
        return f"not {told}" if constraint.is_negated else told
    if not constraint.values:
        return f"{'no' if constraint.is_negated else 'any'} {constraint.attribute}"
    sign = "!=" if constraint.is_negated else "="
    return f"{constraint.attribute}{sign}{','.join(constraint.values)}"


def _admits(constraint: Constraint, agent_id: str, described: Described) -> bool:
    name = constraint.attribute
    if name == HOSTNAME:
        found = [described.hostname]
    elif name == AGENT:
        found = [agent_id]
    else:
        found = [each.value for each in described.attributes if each.name == name]
    if constraint.pattern:
        is_met = any(matches(constraint.pattern, value) for value in found)
    elif constraint.least or constraint.most:
        is_met = any(_is_between(value, constraint) for value in found)
    elif constraint.values:
        is_met = any(value in constraint.values for value in found)
    else:
        is_met = bool(found)
    return is_met != constraint.is_negated


def number_of(text: str) -> int | None:
    """Return the thousandths that a text such as `3.5` names, None when it is no number."""
    found = NUMBER.fullmatch(text)
    return int(found[1]) * 1000 + int((found[2] or "").ljust(3, "0")) if found else None


def _is_between(value: str, constraint: Constraint) -> bool:
    """Whether an attribute, a number such as `3.5` or ranges such as `[1-4,8-9]`, reaches there."""
    least, most = number_of(constraint.least), number_of(constraint.most)
    for part in value.strip("[]").split(","):
        number, span = number_of(part.strip()), SPAN.fullmatch(part.strip())
        if span is not None:
            first, last = 1000 * int(span[1]), 1000 * int(span[2])
        elif number is not None:
            first = last = number
        else:
            continue
        if (least is None or last >= least) and (most is None or first <= most):
            return True
    return False
