"""Parse placement constraints, including the selector forms of kubectl and Docker."""

import re

from protocol.messages.values import Constraint
from protocol.model.patterns import validate_pattern
from protocol.parsing.lists import split_outside_groups, unquote
from protocol.parsing.numbers import show

FORMS = "rack=r1,r2, zone!=a, gen>=3 or hostname~db-.*"

_DOCKER_NAMES = {"node.hostname": "hostname", "node.id": "agent"}
_NUMBER = re.compile(r"(\d{1,15})(?:\.(\d{1,3}))?", re.ASCII)
_SIGN = re.compile(r">=|<=|!=|!~=?|==|=~|=|~=?|>|<|\s(?:notin|not in|in)(?=\s*\()")
# A separator begins another constraint only if a name and an operator, or `!name`, follow it.
_SEPARATOR = (
    r"(?:[,;\n]|&&|\s(?i:and)\s)"
    r"(?=\s{0,8}(?:![A-Za-z_]|[A-Za-z_][\w./-]{0,127}(?:\s{0,8}(?:[=~<>]|![=~])|\s(?:not ?)?in\b)))"
)
_INVALID_NAME = re.compile(r"""[!,;&|$"'(){}\[\]]""")
# Operators, wildcards and separators that are not supported, and would otherwise be literal text.
_INVALID_VALUE = re.compile(r"""^[=~<>!]|[*|;&"'\n]|[\s:].*[=~<>]""")


def parse_constraints(text: str) -> tuple[Constraint, ...]:
    """Parse one or more constraints that must all hold, such as `rack=r1,r2,zone!=a`.

    Raises: ValueError, which shows the expected form.
    """
    return tuple(map(_parse_one, split_outside_groups(text, _SEPARATOR) or [text]))


def parse_constraint(text: str) -> Constraint:
    """Parse a placement constraint.

    - `rack=r1,r2`: the attribute has one of the values. `!=` requires that it has none of them.
    - `gen>=3`, `gen<=3.5`: the attribute is a number within the bound, or a range that reaches it.
    - `hostname~db-.*`: the whole value matches an RE2 pattern. `!~` requires that it does not.

    Every agent has the attributes `hostname` and `agent` (its id).
    Raises: ValueError, which shows the expected form.
    """
    first, *others = parse_constraints(text)
    if others:
        raise ValueError(f"{show(text)} holds several constraints; pass each one separately")
    return first


def number_of(text: str) -> int | None:
    """Parse a number such as `3.5` into thousandths. Return None if the text is not a number."""
    found = _NUMBER.fullmatch(text)
    return int(found[1]) * 1000 + int((found[2] or "").ljust(3, "0")) if found else None


def _parse_one(text: str) -> Constraint:
    if re.fullmatch(r"![A-Za-z_][\w./-]*", text):
        return Constraint(text[1:], is_negated=True)
    found = _SIGN.search(text)
    name, values = (
        (text[: found.start()].strip(), text[found.end() :].strip()) if found else ("", "")
    )
    name = _DOCKER_NAMES.get(name) or name.removeprefix("node.labels.")
    if not found or not name or not values or _INVALID_NAME.search(name):
        raise ValueError(f"constraint {show(text)} is not of the form {FORMS}")
    sign = found[0].strip()
    if "~" in sign:
        pattern = unquote(values)
        if error_text := validate_pattern(pattern):
            raise ValueError(f"constraint {show(text)} has an invalid pattern: {error_text}")
        return Constraint(name, pattern=pattern, is_negated=sign[0] == "!")
    if sign[0] in "<>":
        bound = _parse_bound(text, sign, values)
        return Constraint(name, least=bound) if sign[0] == ">" else Constraint(name, most=bound)
    return Constraint(name, _parse_values(text, values), is_negated=sign.startswith(("!", "not")))


def _parse_bound(text: str, sign: str, bound: str) -> str:
    """Return an inclusive bound. Numbers have three decimals, so `>3` is `>=3.001`."""
    thousandths = number_of(bound)
    if thousandths is None or (sign == "<" and thousandths == 0):
        raise ValueError(f"constraint {show(text)} must compare with a number such as 3.5")
    if sign.endswith("="):
        return bound
    whole, rest = divmod(thousandths + (1 if sign == ">" else -1), 1000)
    return f"{whole}.{rest:03}"


def _parse_values(text: str, values: str) -> tuple[str, ...]:
    if values.startswith("(") and values.endswith(")"):
        values = values[1:-1]
    parts = split_outside_groups(values, ",")
    literals = [part for part in parts if unquote(part) == part]
    is_list = any("," in part for part in literals)  # As in `rack=[r1,r2]`.
    is_mixed = len({":" in part for part in literals}) > 1  # As in `rack=r1,zone:a`.
    if (
        not parts
        or is_list
        or is_mixed
        or any(_INVALID_VALUE.search(part[:256]) for part in literals)
    ):
        raise ValueError(
            f"constraint {show(text)} is not of the form {FORMS}; put a value with special "
            "characters in double quotes"
        )
    return tuple(map(unquote, parts))
