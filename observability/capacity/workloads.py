"""The identity of a service or a job in a history."""

from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

CAPACITY = "capacity"  # The name of the series that hold the cluster's capacity.


class Workload(NamedTuple):
    """The tasks of one name, role and scheduler. A file may leave the last two empty."""

    scheduler: str
    role: str
    name: str

    def __str__(self) -> str:
        return ":".join(self) if self.scheduler or self.role else self.name


def name_uniquely(workloads: Iterable[Workload]) -> dict[Workload, str]:
    """Return the name to show for each. It is `SCHEDULER:ROLE:NAME` where `NAME` is not enough."""
    distinct = dict.fromkeys(workloads)
    counts = Counter(each.name for each in distinct)
    return {
        each: each.name if counts[each.name] == 1 and each.name != CAPACITY else str(each)
        for each in distinct
    }
