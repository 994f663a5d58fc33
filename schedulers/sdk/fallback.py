"""Keep a replica set's old version running until its new version has been available.

An update normally drops an old instance that is not available. If the new version never becomes
available, each lost old instance would then reduce the capacity, down to an outage. All functions
are pure.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from schedulers.sdk.instance import Instance
from schedulers.sdk.updates import Step


def count_working(group: Iterable[Instance], target: str, previous: str) -> int:
    """Return the number of old instances that are worth keeping at the start of an update.

    Instances that keep failing or fail their checks do not count, because the update may be their
    correction and may need their resources.
    """

    def is_restarting(instance: Instance) -> bool:
        has_started = instance.launch is not None and instance.launch.started_at > 0
        return instance.version == previous and instance.failures <= 1 and not has_started

    old = (each for each in group if each.goal == "run" and each.version != target)
    return sum(each.is_available or is_restarting(each) for each in old)


def choose(running: Sequence[Instance], count: int, target: str, previous: str) -> set[str]:
    """Return up to `count` old instances to keep. `running` is in the order for stopping."""
    old = [
        each
        for each in reversed(running)
        if each.version == previous or (each.is_available and each.version != target)
    ]
    old.sort(key=lambda each: not each.is_available)
    return {each.name for each in old[:count]}


def yield_resources(step: Step, running: Sequence[Instance], kept: set[str], target: str) -> Step:
    """Withdraw unplaced new instances while an old one waits, since they would take its place.

    One new instance always stays, so that the update can still succeed.
    """
    if all(each.launch is not None for each in running if each.name in kept):
        return step
    new = [each for each in running if each.version == target and each.name not in step.stop]
    unplaced = [each.name for each in new if each.launch is None]
    surplus = unplaced if len(unplaced) < len(new) else unplaced[:-1]
    return replace(step, start=0 if new else min(step.start, 1), stop=[*step.stop, *surplus])
