"""The record in which every built-in scheduler describes a workload."""

from collections.abc import Iterable

import msgspec

from schedulers.ends import TaskEnd, classify_end
from schedulers.sdk.instance import Instance
from schedulers.sdk.instances import is_failure

WORKLOADS_PATH = "/quorate/workloads"
TASKS_MAX = 1000  # of one workload; more output than that is not readable in one stream


class Workload(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A service, a job or a cluster. A field is never renamed, and a new field has a default."""

    kind: str
    name: str
    role: str
    state: str
    running: int = 0
    wanted: int = 0
    restarts: int = 0
    reason: str = ""  # Why it waits, or why it is not available.
    alias: str = ""  # A second name, which need not be unique.
    is_ended: bool = False
    # The current task of each instance, or else its last one. Set only for a request by name.
    task_ids: tuple[str, ...] = ()
    failed_task_id: str = ""  # The task that failed last.
    # The name of all its tasks, if the scheduler does not remember each failed one.
    task_name: str = ""


class WorkloadList(msgspec.Struct, frozen=True):
    """The response of the route. `omitted` counts the matching workloads beyond its limit."""

    workloads: list[Workload]
    omitted: int = 0


def task_ids_of(instances: Iterable[Instance]) -> tuple[str, ...]:
    """Return each instance's current or last tasks, starting with the available instances."""
    ordered = sorted(instances, key=lambda each: (not each.is_available, each.launch is None))
    launches = filter(None, (each.launch or each.last for each in ordered))
    return tuple(task_id for launch in launches for task_id in launch.task_ids)


def last_failed_task(instances: Iterable[Instance], *, may_finish: bool = False) -> str:
    """Return the task that failed last, or "". Without `may_finish`, a success is a failure too."""
    ends = (each.last.status for each in instances if each.last and is_failure(each.last))
    failed = [
        each
        for each in ends
        if each and not (may_finish and classify_end(each) == TaskEnd.SUCCEEDED)
    ]
    return max(failed, key=lambda each: each.stamp_ns).task_id if failed else ""
