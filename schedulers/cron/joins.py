"""Match the successes of a job's parents that belong to the same run. All functions are pure.

Two branches of a pipeline start at a job with several children. Each run therefore carries its
lineage: the runs of such jobs from which it descends. Successes of two parents belong together if
their lineages agree. Parents without a common ancestor have nothing to disagree on.
"""

import zlib
from collections.abc import Callable, Iterable, Sequence

from msgspec.structs import replace

from schedulers.cron.records import JobState, Lineage, Origin

# A long lineage keeps its first and its latest origins, at which most branches start.
FIRST_ORIGINS, LATEST_ORIGINS = 4, 12
KEPT_MAX = 200  # unmatched successes of one job's parents together
KEPT_PER_PARENT_MAX = 20
SEARCH_STEPS_MAX = 10_000  # One step for each parent is usual.

# Returns whether a run that descends from the origin is still on its way to the parent.
IsUnderWay = Callable[[str, Origin], bool]


def make_origin(job: str, number: int, *, is_exact: bool = True) -> Origin:
    """Return the origin that stands for one run of a job."""
    return Origin(zlib.crc32(job.encode()), number, is_exact)


def shorten(origins: Sequence[Origin]) -> Lineage:
    """Return a lineage of bounded length from origins that are ordered oldest first."""
    return (*origins[:FIRST_ORIGINS], *origins[FIRST_ORIGINS:][-LATEST_ORIGINS:])


def note_success(
    parents: Sequence[str],
    state: JobState,
    parent: str,
    lineage: Lineage,
    is_under_way: IsUnderWay,
    *,
    has_room: bool = True,
) -> tuple[JobState, Lineage | None]:
    """Record a parent's success. Return the child's state, and its run's lineage if it is due."""
    if len(parents) == 1:
        return state, lineage
    kept: dict[str, tuple[Lineage, ...]] = dict.fromkeys(state.done_parents, ((),))
    kept |= state.unmatched
    limit = max(2, min(KEPT_PER_PARENT_MAX, KEPT_MAX // len(parents))) if has_room else 1
    earlier = (each for each in kept.get(parent, ()) if each and each != lineage)
    kept[parent] = (lineage, *earlier)[:limit]
    arrived = {each.job: each for each in lineage}
    options = {name: [e for e in listed if _agrees(e, arrived)] for name, listed in kept.items()}
    options[parent] = [lineage]
    done = tuple(sorted(name for name, listed in options.items() if listed))
    chosen = _match(options) if set(done).issuperset(parents) else None
    if chosen is None or _awaits_newer(chosen, is_under_way):
        return _with_successes(state, kept, done), None
    for name, used in chosen.items():
        # An older success stays only while its run may still complete, after it was overtaken.
        index = kept[name].index(used)
        overtaken = (
            older
            for older in kept[name][index + 1 :]
            if any(is_under_way(other, each) for each in older[-1:] + older[:1] for other in chosen)
        )
        kept[name] = (*kept[name][:index], *overtaken)
    done = tuple(sorted(name for name, listed in kept.items() if listed))
    return _with_successes(state, kept, done), _join(list(chosen.values()))


def _agrees(lineage: Lineage, known: dict[int, Origin]) -> bool:
    """Two inexact origins need not agree, because they might never name the same run."""
    return all(
        (other := known.get(each.job)) is None
        or other.number == each.number
        or not (each.is_exact or other.is_exact)
        for each in lineage
    )


def _match(options: dict[str, list[Lineage]]) -> dict[str, Lineage] | None:
    """Choose one success of each parent so that all agree. Earlier options are preferred."""
    names = sorted(options, key=lambda name: len(options[name]))
    stack: list[tuple[tuple[Lineage, ...], dict[int, Origin]]] = [((), {})]
    for _ in range(SEARCH_STEPS_MAX):
        if not stack:
            break
        chosen, known = stack.pop()
        if len(chosen) == len(names):
            return dict(zip(names, chosen, strict=True))
        for lineage in reversed(options[names[len(chosen)]]):
            if _agrees(lineage, known):
                added = {e.job: e for e in lineage if e.is_exact or e.job not in known}
                stack.append(((*chosen, lineage), known | added))
    return None


def _awaits_newer(chosen: dict[str, Lineage], is_under_way: IsUnderWay) -> bool:
    """Return whether a parent is about to succeed for a run that another parent has reached."""
    newest = _newest(chosen.values())
    return any(
        each.number < newest[each.job].number and is_under_way(name, newest[each.job])
        for name, lineage in chosen.items()
        for each in lineage
    )


def _newest(lineages: Iterable[Lineage]) -> dict[int, Origin]:
    newest: dict[int, Origin] = {}
    for lineage in lineages:
        for each in lineage:
            newest[each.job] = max(each, newest.get(each.job, each))
    return newest


def _join(lineages: Sequence[Lineage]) -> Lineage:
    exact = set.intersection(*({e.job for e in lineage if e.is_exact} for lineage in lineages))
    newest = _newest(lineages).values()
    return shorten([each._replace(is_exact=each.job in exact) for each in newest])


def _with_successes(
    state: JobState, kept: dict[str, tuple[Lineage, ...]], done: tuple[str, ...]
) -> JobState:
    unmatched = {name: listed for name, listed in kept.items() if any(listed)}
    return replace(state, done_parents=done, unmatched=unmatched)
