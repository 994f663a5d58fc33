"""Converts and formats resource amounts for the results of what-if questions."""

from protocol.resources import format_amount, kind_of


def to_units(name: str, amount: int) -> float:
    """Convert an amount to bytes for a size, and to cores or items otherwise."""
    return amount if kind_of(name) == "size" else amount / 1000


def format_units(name: str, units: float) -> str:
    """Format the result of `to_units`. A size is rounded to one decimal."""
    if kind_of(name) != "size":
        return format_amount(name, round(units * 1000))
    for power, unit in ((40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")):
        if units >= 1 << power:
            return f"{units / (1 << power):.1f}".removesuffix(".0") + unit
    return f"{units:.0f}B" if units else "0"


def describe_amount(name: str, amount: int) -> str:
    """Return text such as `cpus 1.5` or `mem 2GiB`."""
    return f"{name} {format_units(name, to_units(name, amount))}"
