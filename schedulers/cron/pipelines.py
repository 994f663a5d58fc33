"""The stored dependency graph, and the progress of runs through it."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, MutableMapping
from functools import cache

from msgspec.structs import replace

from schedulers.cron import joins
from schedulers.cron.history import RunTable
from schedulers.cron.job import Job
from schedulers.cron.records import JobState, Lineage, Origin, Run

ANCESTORS_MAX = 200  # The nearest ones are searched, which bounds the work for one run.


class Pipelines:
    """Indexes the children of each job, and decides which of them a run makes due."""

    def __init__(
        self, jobs: Mapping[str, Job], states: MutableMapping[str, JobState], runs: RunTable
    ) -> None:
        self._jobs, self._states, self._runs = jobs, states, runs
        self._children: defaultdict[str, dict[str, None]] = defaultdict(dict)
        for job in jobs.values():
            self.link(None, job)

    def children_of(self, name: str) -> list[str]:
        """Return the jobs that have this job as a parent."""
        return list(self._children.get(name, ()))

    def with_descendants(self, names: Iterable[str]) -> list[str]:
        """Return these jobs and all that depend on them, directly or not."""
        found: dict[str, None] = {}
        waiting = list(names)[::-1]
        while waiting:
            if (child := waiting.pop()) not in found:
                found[child] = None
                waiting += self.children_of(child)
        return list(found)

    def link(self, old: Job | None, new: Job | None) -> None:
        """Update the index for a changed job. None stands for an absent job."""
        if old is not None:
            for parent in set(old.parents):
                del self._children[parent][old.name]
                if not self._children[parent]:
                    del self._children[parent]
        if new is not None:
            for parent in new.parents:
                self._children[parent][new.name] = None

    def latest_lineage(self, name: str) -> Lineage:
        """Return the lineage of a manual run, which belongs to its ancestors' latest successes."""
        origins, is_exact = [], True
        for each in self._ancestry(name):
            if each != name and len(self._children[each]) > 1:
                number = self._states[each].passed_run
                origins.append(joins.make_origin(each, number, is_exact=is_exact))
            is_exact &= len(self._jobs[each].parents) == 1
        return joins.shorten(origins[::-1])

    def pass_on(self, run: Run, has_room: Callable[[Job], bool]) -> list[tuple[str, Lineage]]:
        """Record a run's success in its job's children. Return the due ones with their lineages."""
        if not (children := self.children_of(run.job)):
            return []
        self._states[run.job] = replace(self._states[run.job], passed_run=run.number)
        own = (joins.make_origin(run.job, run.number),) if len(children) > 1 else ()
        lineage, due = joins.shorten((*run.lineage, *own)), []
        under_way = cache(self._origins_under_way)

        def is_under_way(parent: str, origin: Origin) -> bool:
            return (origin.job, origin.number) in under_way(parent)

        for name in children:
            child, before = self._jobs[name], self._states[name]
            if child.disabled:
                continue
            state, joined = joins.note_success(
                child.parents, before, run.job, lineage, is_under_way, has_room=has_room(child)
            )
            if state != before:
                self._states[name] = state
            if joined is not None:
                due.append((name, joined))
        return due

    def _origins_under_way(self, name: str) -> set[tuple[int, int]]:
        """Return the origins of the active runs of a job and its ancestors."""
        runs = (run for each in self._ancestry(name) for run in self._runs.active(each))
        return {(each.job, each.number) for run in runs for each in run.lineage}

    def _ancestry(self, name: str) -> list[str]:
        """Return a job and its nearest ancestors, nearest first."""
        found, seen = [name], {name}
        for each in found:
            for parent in self._jobs[each].parents:
                if len(found) > ANCESTORS_MAX:
                    return found
                if parent not in seen:
                    seen.add(parent)
                    found.append(parent)
        return found
