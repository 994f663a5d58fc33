"""Interpret the agent's `resources` setting, which may use Mesos' forms."""

from collections.abc import Mapping

from protocol.parsing.resource_lists import ResourceItem, split_resources
from protocol.parsing.text_files import read_text
from protocol.resources import (
    format_resources,
    parse_items,
    parse_resources,
    sum_resources,
)

FILE_PREFIX = "file://"


def separate_reservations(text: str, reserved: Mapping[str, str]) -> tuple[str, dict[str, str]]:
    """Return the settings `resources` and `reserved`, with entries such as `cpus(web):2` moved.

    As in Mesos, such an entry adds to the agent's total and reserves that amount for the role.
    `file://PATH` stands for the content of a file.
    Raises: ValueError.
    """
    content = read_text(text.removeprefix(FILE_PREFIX)) if text.startswith(FILE_PREFIX) else text
    by_role: dict[str, list[ResourceItem]] = {}
    for item in split_resources(content):
        by_role.setdefault(item.role, []).append(item)
    parts = {role: parse_items(items) for role, items in by_role.items()}
    total = sum_resources(parts.values())
    if text and not total:
        raise ValueError("at least one resource must be greater than zero")
    if parts.keys() <= {""}:
        return content, dict(reserved)
    for name, amount in total.quantities.items():
        if amount != sum(part.quantities.get(name, 0) for part in parts.values()):
            raise ValueError(f"{name}: the entries of different roles overlap")
    if repeated := sorted(parts.keys() & reserved.keys()):
        raise ValueError(f"role {repeated[0]} is also in `reserved`; give its resources only once")
    added = {role: format_resources(part) for role, part in parts.items() if role and part}
    return format_resources(total), {**reserved, **added}


def find_missing(text: str) -> list[str]:
    """Return the names that nearly every task needs and that the setting lacks."""
    offered = parse_resources(text)
    return [name for name in ("cpus", "mem") if name not in offered.scalars]
