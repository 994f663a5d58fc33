"""Estimate the work of a request, and refuse one that would block the leader for too long.

A change is planned and stored without a pause, while the leader must renew its lease in time. One
unit of effort is about the work for one argument of a command. The weights come from timing
requests that consist mostly of one kind of item.
"""

from collections.abc import Mapping, Sequence

from schedulers.sdk import stored_size
from schedulers.services.definitions.app import App
from schedulers.services.definitions.common import TaskPart
from schedulers.services.definitions.pod import Pod
from schedulers.services.errors import TooLarge
from schedulers.services.records import Service

EFFORT_MAX = 125_000  # 1,000 apps with a port, a check and a few variables each
TASK = 60
DELETION = 20
VARIABLE = 2  # also a label
PART = 10  # a port, a volume, a file, a check or a constraint
PATTERN = 40  # a regular expression, which is compiled
INSTANCE = 4
BYTES_PER_UNIT = 200


def count_ports(definition: App | Pod) -> int:
    """Return the number of ports of one instance."""
    if isinstance(definition, App):
        return len(definition.port_entries)
    return sum(len(each.endpoints) for each in definition.containers)


def effort_of(definition: App | Pod) -> int:
    """Estimate the work of translating a definition and of storing the result."""
    size = stored_size(definition) // BYTES_PER_UNIT
    items = VARIABLE * len(definition.labels) + len(definition.secrets)
    effort = size + PART * count_ports(definition)
    if isinstance(definition, App):
        app = definition
        items += VARIABLE * len(app.env) + len(app.args or ()) + len(app.dependencies)
        items += len(app.accepted_resource_roles or ())
        parts = len(app.fetch) + len(app.health_checks) + len(app.readiness_checks)
        parts += len(app.container.volumes) if app.container else 0
        parts += _count_added(app)
        return effort + TASK + items + PART * parts + _constraints(app.constraints)
    # Each container's task repeats the variables and the labels of its pod.
    pod = definition
    items += VARIABLE * len(pod.environment) + len(pod.volumes)
    shared = items + stored_size((pod.environment, pod.labels, pod.files or ())) // BYTES_PER_UNIT
    for each in pod.containers:
        parts = len(each.artifacts) + len(each.volume_mounts) + _count_added(pod, each)
        effort += TASK + shared + VARIABLE * len(each.environment) + PART * parts
    constraints = pod.scheduling.placement.constraints
    return effort + _constraints([(each.field_name, each.operator) for each in constraints])


def check_effort(
    stored: Mapping[str, Service], requested: Mapping[str, App | Pod | None], groups: int
) -> None:
    """Raises: TooLarge if a change of several services or groups needs too much work."""
    effort = DELETION * groups // 2
    for service_id, given in requested.items():
        old = service.definition if (service := stored.get(service_id)) else None
        if given is None and old is not None:
            effort += DELETION + stored_size(old) // (10 * BYTES_PER_UNIT)
        elif given is not None and given != old:
            effort += max(effort_of(given), effort_of(old) if old else 0)
        else:
            continue
        effort += INSTANCE * max(each.instances for each in (old, given) if each)
    if len(requested) > 1:  # The limits of one definition bound its effort.
        require_effort(effort)


def require_effort(effort: int) -> None:
    """Raises: TooLarge if a request needs more than the allowed work."""
    if effort > EFFORT_MAX:
        reason = "the request changes too many containers, variables, ports and instances at once"
        remedy = f"split it into at least {-(-effort // EFFORT_MAX)} requests"
        raise TooLarge("/", f"{reason}; {remedy}")


def _count_added(*parts: TaskPart) -> int:
    added = (each.task_fields for each in parts)
    return sum(len((*each.files, *each.secrets, *each.host_paths, *each.devices)) for each in added)


def _constraints(constraints: Sequence[Sequence[str]]) -> int:
    """A constraint that is one text may hold a pattern."""
    operators = (each[1].upper() if any(each[1:]) else "LIKE" for each in constraints)
    return sum(PATTERN if each.endswith("LIKE") else PART for each in operators)
