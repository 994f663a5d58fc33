"""A requested change of the catalog, and the functions that derive one from a request."""

import math
from dataclasses import dataclass, field

from msgspec.structs import replace

from schedulers.services.catalog import Catalog
from schedulers.services.definitions import ids
from schedulers.services.definitions.app import App
from schedulers.services.definitions.common import INSTANCES_MAX
from schedulers.services.definitions.group import GroupTree
from schedulers.services.definitions.pod import Pod
from schedulers.services.errors import Invalid
from schedulers.services.records import Service


@dataclass(slots=True)
class Change:
    """New definitions by id. None deletes a service or a group."""

    services: dict[str, App | Pod | None] = field(default_factory=dict)
    groups: dict[str, tuple[str, ...] | None] = field(default_factory=dict)  # their dependencies
    restarts: frozenset[str] = frozenset()  # services to restart even if nothing has changed
    paths: dict[str, str] = field(default_factory=dict)  # the place of each id in the request
    role: str = ""  # The role that its groups count against. Empty: the scheduler's first role.


def define(catalog: Catalog, tree: GroupTree) -> Change:
    """Return the change to these definitions. A group's list replaces the members of its kind.

    An empty list of pods deletes none, because Marathon's clients send one for any group.
    """
    change = Change(dict(tree.services), paths=tree.paths)
    kept = {each for member in tree.paths for each in (member, *ids.ancestors(member))}
    for group_id, group in tree.groups.items():
        current = catalog.groups.get(group_id)
        inherited = current.dependencies if current else ()
        given = group.dependencies
        change.groups[group_id] = inherited if given is None else tuple(dict.fromkeys(given))
        for child in catalog.children(group_id):
            if child in kept:
                continue
            if (service := catalog.services.get(child)) is None:
                if group.groups is not None:
                    _delete_group(catalog, child, change)
            elif group.apps is not None if service.app else group.pods:
                change.services[child] = None
    return change


def delete_group(catalog: Catalog, group_id: str) -> Change:
    """Return the change that deletes a group with all its members."""
    change = Change()
    _delete_group(catalog, group_id, change)
    return change


def restart(service: Service) -> Change:
    """Return the change that replaces all instances of a service."""
    return Change({service.id: service.definition}, restarts=frozenset([service.id]))


def scaled(definition: App | Pod, instances: int) -> App | Pod:
    """Return the definition with another number of instances. Raises: Invalid."""
    if not 0 <= instances <= INSTANCES_MAX:
        reason = f"{instances} is not between 0 and {INSTANCES_MAX}"
        raise Invalid("/instances", reason, definition.id)
    if isinstance(definition, App):
        return replace(definition, instances=instances)
    return replace(definition, scaling=replace(definition.scaling, instances=instances))


def is_scaled_down(old: App | Pod, new: App | Pod) -> bool:
    """Return whether the definitions differ only in that the new one has fewer instances."""
    return new.instances < old.instances and scaled(old, new.instances) == new


def scale_group(catalog: Catalog, group_id: str, factor: float) -> Change:
    """Return the change that multiplies the instances in a group, rounding up. Raises: Invalid."""
    members = (catalog.services.get(each) for each in catalog.below(group_id))
    definitions = (service.definition for service in members if service is not None)
    return Change(
        {
            each.id: scaled(each, math.ceil(round(each.instances * factor, 6)))
            for each in definitions
        }
    )


def _delete_group(catalog: Catalog, group_id: str, change: Change) -> None:
    change.groups[group_id] = None
    for member in catalog.below(group_id):
        if member in catalog.services:
            change.services[member] = None
        else:
            change.groups[member] = None
