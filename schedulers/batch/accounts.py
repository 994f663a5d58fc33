"""One user's queue and usage in one role."""

import heapq
from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from schedulers.batch.job import Job
from schedulers.sdk.placement import Need

LOOKAHEAD = 16  # the number of different job sizes of one user that an offer is tested against


def dominant_share(usage: Mapping[str, int], totals: Mapping[str, int]) -> float:
    """Return the largest fraction of one of the cluster's resources that `usage` takes."""
    fractions = [amount / totals[name] for name, amount in usage.items() if totals.get(name)]
    return max(fractions, default=0.0)


@dataclass(slots=True, eq=False)
class Bucket:
    """A user's ready jobs with equal requirements, so that an offer is tested once for all."""

    need: Need
    waits_since: float  # Its creation, or its latest launch.
    count: int = 0  # of ready elements
    heap: list[tuple[int, int, Job]] = field(default_factory=list)
    members: set[int] = field(default_factory=set)

    @property
    def head(self) -> tuple[int, int, Job]:
        """The negated priority and the ID of the first job, and the job itself."""
        while not self.heap[0][2].listed:
            self.members.remove(heapq.heappop(self.heap)[1])
        return self.heap[0]


class Account:
    """Orders a user's jobs by priority, and then by submission."""

    def __init__(self, role: str, owner: str, weight: float) -> None:
        self.role, self.owner, self.weight = role, owner, weight
        self.usage: Counter[str] = Counter()
        self.running: dict[str, Job] = {}  # by element ID, oldest first
        self.waiting = 0  # elements that are queued or wait for a retry
        self.buckets: dict[Need, Bucket] = {}
        self._first: list[Bucket] | None = None

    def share(self, totals: Mapping[str, int]) -> float:
        """Return the dominant share divided by the weight. Fair sharing makes these equal."""
        return dominant_share(self.usage, totals) / self.weight

    def update(self, job: Job, now: float) -> None:
        """Bring the queue up to date with the job's number of ready elements."""
        change = job.ready - job.listed
        if not change:
            return
        if (bucket := self.buckets.get(job.need)) is None:
            bucket = self.buckets[job.need] = Bucket(job.need, now)
        if not job.listed or not job.ready:
            self.reorder()
        job.listed += change
        bucket.count += change
        if not bucket.count:
            del self.buckets[job.need]
        elif job.listed and job.id not in bucket.members:
            bucket.members.add(job.id)
            heapq.heappush(bucket.heap, (-job.record.definition.priority, job.id, job))

    def reorder(self) -> None:
        """Make `first_buckets` compute its result again."""
        self._first = None

    def first_buckets(self, is_possible: Callable[[Need], bool]) -> list[Bucket]:
        """Return the first buckets in queue order, without those that no agent could run."""
        if self._first is None:
            possible = (each for each in self.buckets.values() if is_possible(each.need))
            self._first = heapq.nsmallest(LOOKAHEAD, possible, key=lambda each: each.head[:2])
        return self._first
