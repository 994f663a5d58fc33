"""Labels with which a framework announces that its tasks shrink or leave for other frameworks."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from protocol.messages.operator import TaskView
from protocol.messages.values import Label
from protocol.resources import Resources
from schedulers.identity import Framework
from schedulers.sdk.placement import Host

YIELDS = Label("quorate.yields", "true")  # on a framework, so that only its tasks are listed
YIELDS_TO = "quorate.yields-to"  # on a task: the names of frameworks and roles, with commas


def is_named(names: Iterable[str], framework: str, role: str) -> bool:
    """Return whether one of the names is the framework's, the role's or a parent role's."""
    return any(name == framework or f"{role}/".startswith(f"{name}/") for name in names)


def yielded_by_agent(tasks: Iterable[TaskView], framework: Framework) -> dict[str, Resources]:
    """Return the CPUs and the memory of the tasks that yield to this framework."""
    yielded: dict[str, Resources] = {}
    for task in tasks:
        labels = {each.name: each.value for each in task.description.labels}
        names = labels.get(YIELDS_TO, "").split(",")
        if any(is_named(names, framework.name, role) for role in framework.roles):
            held = task.description.resources.scalars
            amounts = Resources({name: held[name] for name in ("cpus", "mem") if name in held})
            yielded[task.status.agent_id] = yielded.get(task.status.agent_id, Resources()) + amounts
    return yielded


def with_yielded(hosts: Sequence[Host], yielded: Mapping[str, Resources]) -> list[Host]:
    """Return the hosts with the yielded resources counted as free."""
    return [
        replace(host, free=(host.free + yielded[host.agent_id]) & host.total)
        if host.agent_id in yielded
        else host
        for host in hosts
    ]
