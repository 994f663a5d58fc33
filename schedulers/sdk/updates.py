"""The rolling update planner: one pure step towards a number of up-to-date instances.

The same step serves scaling, updates, rollbacks and drains, which only differ in the instances that
count as outdated.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass

from schedulers.sdk.specs import Record


class UpdatePolicy(Record, frozen=True):
    """How a replica set replaces its instances. Fractions refer to the target count."""

    min_available: float = 1.0  # The fraction that must stay available.
    # The fraction that may run in addition. At least one instance, if no other step is possible.
    max_surge: float = 1.0
    batch_size: int = 0  # The most instances that are replaced at a time. 0: no further limit.
    canaries: int = 0  # Replace this many, then wait for `ReplicaSets.promote`.
    min_ready_s: float = 0.0  # How long a new instance must be available before it counts.
    max_failures: int | None = 3  # More failures of new instances fail the update. None: no limit.
    deadline_s: float | None = None  # The update fails if it takes longer, not counting pauses.
    rollback: bool = (
        True  # After a failure, return to the previous spec and count, if there is one.
    )
    # The update fails if this long passes in which no instance becomes available or leaves.
    progress_deadline_s: float | None = None

    def bounds(self, count: int, *, has_volumes: bool) -> tuple[int, int]:
        """Return the fewest available instances and the most instances during an update."""
        fewest = math.ceil(round(count * self.min_available, 6))
        most = math.floor(round(count * (1 + self.max_surge), 6))
        if self.batch_size:
            fewest, most = max(fewest, count - self.batch_size), min(most, count + self.batch_size)
        if has_volumes:  # Such instances are replaced in place, so one has to go down.
            return max(0, min(fewest, count - 1)), count
        return fewest, max(most, fewest + 1)


@dataclass(frozen=True, slots=True)
class Member:
    """An instance that is meant to run."""

    name: str
    is_current: bool
    is_available: bool
    is_kept: bool = False  # It is outdated, but must stay even while it is not available.


@dataclass(frozen=True, slots=True)
class Step:
    """The changes to make now."""

    start: int  # The number of instances to add.
    stop: list[str]  # Instances that are surplus or have been replaced.
    replace: list[str]  # Instances with volumes, to restart in place with the current spec.
    is_settled: bool  # The target is reached: all wanted instances are available, and no others.


def plan_step(
    members: Sequence[Member],
    count: int,
    target: int,
    policy: UpdatePolicy,
    *,
    stopping: int = 0,
    has_volumes: bool = False,
) -> Step:
    """Plan towards `count` instances, of which `target` are current.

    `members` is in the order in which instances should be stopped. `stopping` instances still hold
    their resources, so they count towards the surge.
    """
    fewest, most = policy.bounds(count, has_volumes=has_volumes)
    members = sorted(members, key=lambda member: member.is_available)
    current = [each for each in members if each.is_current]
    outdated = [each for each in members if not each.is_current]
    stop = current[: max(0, len(current) - count)]
    current = current[len(stop) :]
    kept = count - max(target, len(current))  # outdated instances that stay during a canary phase
    spare = sum(each.is_available for each in (*current, *outdated)) - fewest
    starting = sum(not each.is_available for each in current)
    room = max(0, policy.batch_size - starting) if policy.batch_size and outdated else count
    replaced: list[Member] = []
    replaceable = [each for each in outdated if not each.is_kept]
    for member in replaceable[: max(0, len(outdated) - kept)]:
        is_surplus = len(members) - len(stop) > count
        if (member.is_available and spare <= 0) or (has_volumes and not is_surplus and room <= 0):
            break
        spare -= member.is_available
        if has_volumes and not is_surplus:
            replaced.append(member)
            room -= 1
        else:
            stop.append(member)
    remaining = len(members) - len(stop)
    if has_volumes:
        start = count - remaining
    else:
        wanted = max(target - len(current), count - remaining)
        start = min(wanted, room, most - len(members) - stopping)
    is_settled = not (stop or replaced or starting or stopping) and (
        len(current) >= target and len(members) == count
    )
    return Step(
        max(0, start), [each.name for each in stop], [each.name for each in replaced], is_settled
    )
