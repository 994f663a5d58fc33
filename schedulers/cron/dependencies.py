"""The rules of the dependency graph. All functions are pure."""

import graphlib
from collections import ChainMap
from collections.abc import Mapping

from msgspec.structs import replace

from schedulers.cron.job import Job
from schedulers.field_error import FieldError


class ParentsError(FieldError):
    """The parents of the job `job` do not exist or form a cycle."""

    def __init__(self, problem: str, job: str) -> None:
        super().__init__("parents", problem)
        self.job = job


NEVER = "R0//"


def check_graph(changed: dict[str, Job], existing: Mapping[str, Job]) -> None:
    """Check that all parents of the changed jobs exist and form no cycle. Raises: ParentsError."""
    jobs: Mapping[str, Job] = ChainMap(changed, existing)  # type: ignore[arg-type]
    for job in changed.values():
        if missing := [each for each in job.parents if each not in jobs]:
            raise ParentsError(f"there is no job {', '.join(missing)}", job.name)
    ancestors: dict[str, tuple[str, ...]] = {}
    waiting = list(changed)
    while waiting:
        if (name := waiting.pop()) not in ancestors:
            ancestors[name] = jobs[name].parents
            waiting += ancestors[name]
    try:
        graphlib.TopologicalSorter(ancestors).prepare()
    except graphlib.CycleError as error:
        cycle = error.args[1]
        culprit = next(each for each in cycle if each in changed)
        message = f"the dependencies form a cycle: {' -> '.join(cycle)}"
        raise ParentsError(message, culprit) from None


def without_parent(child: Job, parent: Job) -> Job:
    """Return the child with the parent's own parents, or with its schedule if none remain."""
    parents = dict.fromkeys(each for each in child.parents + parent.parents if each != parent.name)
    if parents:
        return replace(child, parents=tuple(parents))
    zone = parent.schedule_time_zone
    return replace(child, parents=(), schedule=parent.schedule, schedule_time_zone=zone)


def detached(child: Job, parent: Job) -> Job:
    """Return the child without the parent. It is disabled, so that it cannot run too early."""
    parents = tuple(each for each in child.parents if each != parent.name)
    return replace(child, parents=parents, schedule="" if parents else NEVER, disabled=True)
