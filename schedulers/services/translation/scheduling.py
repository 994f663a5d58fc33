"""Translate the fields that decide where instances run: constraints, roles and networks."""

from collections.abc import Sequence

from protocol.constraints import number_of
from protocol.messages.values import Constraint
from protocol.model.patterns import validate_pattern
from protocol.parsing.constraints import parse_constraints
from schedulers.sdk import PlacementRule
from schedulers.services.definitions.common import Network, Unreachable, UpgradeStrategy
from schedulers.services.errors import Invalid, located

CONSTRAINTS_MAX = 16
CHARACTERS_MAX = 256  # of an attribute's name or value
OPERATORS = ("UNIQUE", "CLUSTER", "GROUP_BY", "MAX_PER", "LIKE", "UNLIKE", "IS")
FIELDS = {"@hostname": "hostname", "@region": "region", "@zone": "zone"}


def translate_constraints(
    constraints: Sequence[Sequence[str]], path: str
) -> tuple[tuple[Constraint, ...], tuple[PlacementRule, ...]]:
    """Split `[field, operator, value]` lists into conditions on agents and rules over instances."""
    if len(constraints) > CONSTRAINTS_MAX:
        raise Invalid(path, f"at most {CONSTRAINTS_MAX} constraints are allowed")
    translated: list[Constraint | PlacementRule] = []
    for index, constraint in enumerate(constraints):
        with located(f"{path}({index})"):
            is_text = len(constraint) in (1, 3) and not any(constraint[1:])
            translated += _parse(constraint[0]) if is_text else [_translate(constraint)]
    return (
        tuple(each for each in translated if isinstance(each, Constraint)),
        tuple(each for each in translated if isinstance(each, PlacementRule)),
    )


def _parse(text: str) -> tuple[Constraint, ...]:
    """Parse the form that all kinds of workload share, such as `gen>=3`."""
    if len(text) > CHARACTERS_MAX:
        raise Invalid("", f"a constraint has at most {CHARACTERS_MAX} characters")
    try:
        return parse_constraints(text)
    except ValueError as error:
        raise Invalid("", f"{error}; or write [field, operator, value]") from None


def _translate(constraint: Sequence[str]) -> Constraint | PlacementRule:
    if len(constraint) not in (2, 3) or not constraint[0]:
        raise Invalid("", "expected [field, operator] or [field, operator, value]")
    if not all(len(each) <= CHARACTERS_MAX and each.isprintable() for each in constraint):
        raise Invalid("", f"each part must be printable and at most {CHARACTERS_MAX} characters")
    field, operator, value = (*constraint, "")[:3]
    attribute, operator = FIELDS.get(field, field), operator.upper()
    if operator not in OPERATORS:
        raise Invalid("", f"unknown operator {operator[:40]!r}; use one of {', '.join(OPERATORS)}")
    if operator == "UNIQUE":
        if value:
            raise Invalid("", "UNIQUE takes no value; use MAX_PER to allow several instances")
        return PlacementRule("max_per", attribute, 1)
    if operator == "GROUP_BY":
        return PlacementRule("spread", attribute, _positive(operator, value) if value else 0)
    if operator == "MAX_PER":
        return PlacementRule("max_per", attribute, _positive(operator, value))
    if operator == "CLUSTER":
        return Constraint(attribute, (value,)) if value else PlacementRule("same", attribute)
    if not value:
        raise Invalid("", f"{operator} needs a value")
    if operator == "IS":
        is_text = number_of(value) is None or attribute == "hostname"
        return (
            Constraint(attribute, (value,))
            if is_text
            else Constraint(attribute, least=value, most=value)
        )
    if error := validate_pattern(value):
        raise Invalid("", f"invalid regular expression: {error}")
    return Constraint(attribute, pattern=value, is_negated=operator == "UNLIKE")


def _positive(operator: str, value: str) -> int:
    if not (value.isascii() and value.isdigit() and 0 < int(value) < 10**9):
        raise Invalid("", f"{operator} needs a positive whole number, not {value[:40]!r}")
    return int(value)


def translate_role(role: str | None, accepted: Sequence[str], implicit_role: str, path: str) -> str:
    """Return the spec's role, which is empty for the implicit one. `accepted` stands at `path`."""
    if accepted and "*" not in accepted:
        reason = "a role's offers include unreserved resources; add *, or use a constraint"
        raise Invalid(path, reason)
    return "" if role is None or role in ("*", implicit_role) else role


def is_bridged(networks: Sequence[Network]) -> bool:
    """Return whether instances get their own network. Raises: Invalid."""
    if len(networks) > 1:
        raise Invalid("/networks", "only one network is supported")
    if networks[0].mode == "container":
        reason = "named container networks are not supported; use host or container/bridge"
        raise Invalid("/networks(0)/mode", reason)
    return networks[0].mode == "container/bridge"


def translate_unreachable(strategy: Unreachable, path: str, *, has_volumes: bool) -> float | None:
    """Return how long an instance may be unreachable before it is replaced. None: no limit."""
    if strategy is None or strategy == "disabled":
        return None
    if has_volumes:
        raise Invalid(path, 'an instance with a persistent volume cannot move; use "disabled"')
    return strategy.inactive_after_seconds


def check_upgrade(
    upgrade: UpgradeStrategy | None, path: str, *, has_volumes: bool
) -> UpgradeStrategy:
    """Return the upgrade strategy of a canonical definition. Raises: Invalid."""
    assert upgrade is not None
    if has_volumes and upgrade.maximum_over_capacity:
        reason = "instances with a persistent volume are replaced in place; set it to 0"
        raise Invalid(f"{path}/maximumOverCapacity", reason)
    return upgrade
