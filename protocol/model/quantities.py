"""Resource quantities: amounts by name, with ranges and sets reduced to a count.

The units are those of `Resources.quantities`: thousandths, or bytes for memory and disk.
"""

from collections.abc import Iterable, Mapping

from protocol.messages.values import Quantity
from protocol.parsing.numbers import is_integer, show
from protocol.parsing.resource_lists import split_unreserved
from protocol.resources import (
    AMOUNT_MAX,
    ENTRIES_MAX,
    check_name,
    format_amount,
    kind_of,
    parse_items,
)


def parse_quantities(text: str) -> dict[str, int]:
    """Parse text such as `cpus:4;mem:8GiB;ports:100`.

    Raises: ValueError, which names the invalid item.
    """
    found: dict[str, int] = {}
    for item in split_unreserved(text):
        name = item.name
        if kind_of(name) == "ranges":
            if not is_integer(item.value):
                raise ValueError(f"resource {show(str(item))}: expected a number of {name}")
            found[name] = 1000 * int(item.value)
            continue
        if item.value.startswith(("[", "{")):
            raise ValueError(f"resource {show(str(item))}: expected an amount, not ranges or a set")
        found[name] = parse_items([item]).scalars.get(name, 0)
    if error_text := check_quantities(found):
        raise ValueError(error_text)
    return found


def format_quantities(quantities: Mapping[str, int]) -> str:
    """Format quantities as text that `parse_quantities` reads back as the same value."""
    known = {name: index for index, name in enumerate(("cpus", "mem", "disk", "gpus", "ports"))}
    names = sorted(quantities, key=lambda name: (known.get(name, 9), name))
    return ";".join(f"{name}:{format_amount(name, quantities[name])}" for name in names)


def check_quantities(quantities: Mapping[str, int]) -> str | None:
    """Validate untrusted quantities. Return an error message, or None if they are valid."""
    if len(quantities) > ENTRIES_MAX:
        return f"{len(quantities)} resources are given; at most {ENTRIES_MAX} are allowed"
    for name, amount in quantities.items():
        if error_text := check_name(name):
            return f"invalid resource name {name[:40]!r}: {error_text}"
        if not 0 <= amount <= AMOUNT_MAX:
            return f"{name} is {amount}; it must be 0 to {AMOUNT_MAX}"
    return None


def listed_quantities(quantities: Mapping[str, int]) -> tuple[Quantity, ...]:
    """Convert quantities to the sorted list that messages use."""
    return tuple(Quantity(name, quantities[name]) for name in sorted(quantities))


def amounts_of(listed: Iterable[Quantity]) -> dict[str, int]:
    """Convert a message's quantities to a dictionary. For a repeated name, the last one wins."""
    return {each.name: each.amount for each in listed}
