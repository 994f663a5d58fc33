"""Limits on the numbers of services, groups and instances, which keep listings short."""

from collections import Counter
from collections.abc import Mapping

from schedulers.sdk import stored_size
from schedulers.services.catalog import Catalog
from schedulers.services.definitions import ids
from schedulers.services.definitions.app import App
from schedulers.services.definitions.pod import Pod
from schedulers.services.effort import count_ports
from schedulers.services.errors import TooLarge
from schedulers.services.records import Group, Service

SERVICES_MAX = 5000  # of one role
GROUPS_MAX = 5000  # of one role
TOTAL_INSTANCES_MAX = 25_000  # A takeover reconciles all of them.
RESERVED_INSTANCES = 2500  # of the total. They are divided among the roles, and are not shared.
# Discovery repeats a workload's labels for each port, and for each member of a stateful set.
PUBLISHED_LABEL_BYTES_MAX = 512 << 10


def check_published_labels(definition: App | Pod, names: int = 1) -> None:
    """Raises: TooLarge if the labels, published under this many names, make discovery too large."""
    size = names * count_ports(definition) * stored_size(definition.labels)
    if size > PUBLISHED_LABEL_BYTES_MAX:
        reason = f"discovery lists them with each port, which takes {size} bytes"
        raise TooLarge("/labels", f"{reason}; shorten them to fit in {PUBLISHED_LABEL_BYTES_MAX}")


def check_totals(
    catalog: Catalog, services: Mapping[str, Service | None], groups: Mapping[str, Group | None]
) -> None:
    """Raises: TooLarge if storing these records would raise a number beyond its limit."""
    added_services, added_instances = Counter[str](), Counter[str]()
    for service_id, new in services.items():
        for sign, each in ((1, new), (-1, catalog.services.get(service_id))):
            if each is not None:
                added_services[catalog.role_of(each)] += sign
                added_instances[catalog.role_of(each)] += sign * each.definition.instances
    added_groups = Counter(new_groups(catalog, services, groups).values())
    for subject, counts, added, limit in (
        ("apps and pods", catalog.service_counts, added_services, SERVICES_MAX),
        ("groups", catalog.group_counts, added_groups, GROUPS_MAX),
    ):
        for role, count in added.items():
            if count > 0 and counts[role] + count > limit:
                reason = f"the role {role} may have at most {limit} {subject}"
                raise TooLarge("/", f"{reason}; delete those that are not needed")
    check_instances(catalog, added_instances)


def check_instances(catalog: Catalog, added: Mapping[str, int]) -> None:
    """Raises: TooLarge unless each role may add these numbers of instances."""
    counts = catalog.instance_counts.copy()
    counts.update(added)
    roles = catalog.roles.current
    reserved = RESERVED_INSTANCES // len(roles)
    total = counts.total() + sum(max(0, reserved - counts[each]) for each in roles)
    is_growing = any(count > 0 and counts[role] > reserved for role, count in added.items())
    if is_growing and total > TOTAL_INSTANCES_MAX:
        reason = f"one scheduler runs at most {TOTAL_INSTANCES_MAX} instances"
        if len(roles) > 1:
            reason += f", of which {reserved} are kept for each role"
        raise TooLarge("/instances", f"{reason}; start another one under its own --name")


def new_groups(
    catalog: Catalog, services: Mapping[str, Service | None], groups: Mapping[str, Group | None]
) -> dict[str, str]:
    """Return the role of each group that these records create, or imply with their ids."""
    members = {key: catalog.role_of(each) for key, each in services.items() if each}
    defined = {key: catalog.roles.resolve(each.role) for key, each in groups.items() if each}
    created = {key: role for key, role in defined.items() if key not in catalog.groups}
    for member_id, role in (members | defined).items():
        for group_id in ids.ancestors(member_id):
            if group_id in catalog.groups or group_id in created:
                break
            created[group_id] = role
    return created
