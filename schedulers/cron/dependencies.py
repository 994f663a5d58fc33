"""The rules of the dependency graph. All functions are pure."""

import graphlib
from collections import ChainMap
from collections.abc import Mapping

from msgspec.structs import replace

from schedulers.cron.job import Job
from schedulers.cron.records import JobState
from schedulers.cron.validation import InvalidJob


def check_graph(changed: dict[str, Job], existing: Mapping[str, Job]) -> None:
    """Check that all parents of the changed jobs exist and form no cycle. Raises: InvalidJob."""
    jobs: Mapping[str, Job] = ChainMap(changed, existing)  # type: ignore[arg-type]
    for job in changed.values():
        if missing := [each for each in job.parents if each not in jobs]:
            raise InvalidJob("parents", f"there is no job {', '.join(missing)}", job.name)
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
        raise InvalidJob("parents", message, culprit) from None


def note_parent(child: Job, state: JobState, parent: str) -> tuple[JobState, bool]:
    """Record that a parent has succeeded. Return the child's state and whether it is due.

    A child is due when each parent has succeeded at least once since the child was last due.
    """
    done = {*state.done_parents, parent}
    if done.issuperset(child.parents):
        return replace(state, done_parents=()), True
    return replace(state, done_parents=tuple(sorted(done))), False


def without_parent(child: Job, parent: Job) -> Job:
    """Return the child with the parent's own parents, or with its schedule if none remain."""
    parents = dict.fromkeys(each for each in child.parents + parent.parents if each != parent.name)
    if parents:
        return replace(child, parents=tuple(parents))
    zone = parent.schedule_time_zone
    return replace(child, parents=(), schedule=parent.schedule, schedule_time_zone=zone)
