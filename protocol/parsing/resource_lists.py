"""Split a resource list, as text or as Mesos' JSON, into names, roles and unparsed values."""

import re
from typing import NamedTuple

from protocol.parsing.lists import split_outside_groups
from protocol.parsing.numbers import is_integer, show

# A custom resource with one of these names would leave the predefined resource unset.
_NAMES = {name: name for name in ("cpus", "mem", "disk", "gpus", "ports")} | {
    "cpu": "cpus",
    "memory": "mem",
}
# Nomad's `cpu` is in MHz, and Kubernetes' is in cores. Nomad's default is 100.
_MHZ_MIN = 100
_ITEM = re.compile(r"([^:=()]*)(?:\(([^()]*)\)\s*)?[:=](.*)", re.DOTALL)


class ResourceItem(NamedTuple):
    """One entry of a resource list. `role` is empty unless the entry is reserved."""

    name: str
    value: str
    role: str = ""

    def __str__(self) -> str:
        return f"{self.name}{f'({self.role})' if self.role else ''}:{self.value}"


def split_resources(text: str) -> list[ResourceItem]:
    """Return the entries of `cpus:4;mem(web):512` or of a JSON list, under canonical names.

    Raises: ValueError.
    """
    if text.lstrip().startswith(("[", "{")):
        from protocol.parsing.mesos_resources import read_entries  # Keeps `json` out of start-up.

        entries = read_entries(text)
    else:
        entries = [_split_item(item) for item in split_outside_groups(text, r"[;,\n]")]
    items: dict[tuple[str, str], ResourceItem] = {}
    for name, value, role in entries:
        if name.lower() == "cpu" and is_integer(value) and int(value) >= _MHZ_MIN:
            raise ValueError(
                f"resource '{name}:{value}' could mean MHz or cores; write cpus:N for N cores"
            )
        item = ResourceItem(canonical_name(name), value, "" if role == "*" else role)
        if items.setdefault((item.name, item.role), item) is not item:
            raise ValueError(f"resource {item.name} is given twice")
    return list(items.values())


def split_unreserved(text: str) -> list[ResourceItem]:
    """Return the entries of a list in which no entry may name a role. Raises: ValueError."""
    items = split_resources(text)
    for item in items:
        if item.role:
            raise ValueError(
                f"resource {show(str(item))}: only an agent's resources can name a role; "
                f"remove ({item.role})"
            )
    return items


def canonical_name(name: str) -> str:
    """Return the predefined name for a spelling such as `CPU` or `memory`, or else `name`."""
    return _NAMES.get(name.lower(), name)


def _split_item(item: str) -> tuple[str, str, str]:
    found = _ITEM.fullmatch(item)
    if found is None:
        hint = "; write numbers with a decimal point and no commas" if item[0].isdecimal() else ""
        raise ValueError(f"resource {show(item)} is not of the form name:value{hint}")
    return found[1].strip(), found[3].strip(), (found[2] or "").strip()
