"""Translate `--cpus` and `--mem`, which size whole tasks, to Spark's settings."""

from dataclasses import replace

from protocol.resources import Resources
from schedulers.spark.arguments import Submission
from schedulers.spark.errors import SparkError
from schedulers.spark.properties import parse_mebibytes
from schedulers.spark.tasks import OVERHEAD_MIB_MIN

HEAP_MIB_MIN = 450  # Spark refuses a smaller heap.


def with_size(submission: Submission, size: Resources) -> Submission:
    """Return the submission with this size for each of its tasks. Raises: SparkError."""
    overrides = dict(submission.overrides)
    for process in ("executor", "driver") if submission.is_cluster_mode else ("executor",):
        if cpus := size.scalars.get("cpus"):
            overrides[f"spark.quorate.{process}.cpus"] = str(cpus / 1000)
        if mem := size.scalars.get("mem"):
            overrides |= _divide_memory(process, mem >> 20, submission)
    return replace(submission, overrides=overrides)


def _divide_memory(process: str, total_mib: int, submission: Submission) -> dict[str, str]:
    """Split a task's memory into the heap and the overhead, and keep the one that is given."""
    keys = (f"spark.{process}.memory", f"spark.{process}.memoryOverhead")
    given = dict(submission.overrides)
    for option in submission.options:
        if option[0] == f"--{process}-memory":  # Spark prefers this option to the setting.
            given[keys[0]] = option[1]
    heap, overhead = (parse_mebibytes(key, given[key]) if key in given else 0 for key in keys)
    if heap and overhead:
        raise SparkError(f"--mem cannot be combined with both {' and '.join(keys)}; remove one")
    if heap >= total_mib and heap:
        raise SparkError(f"--mem must exceed the heap of the {process}, which is {heap} MiB")
    # By default, Spark's overhead is a tenth of the heap.
    heap = heap or total_mib - (overhead or max(OVERHEAD_MIB_MIN, total_mib // 11))
    if heap < HEAP_MIB_MIN:
        needed = total_mib + HEAP_MIB_MIN - heap
        raise SparkError(
            f"--mem leaves the {process} less than Spark's smallest heap of {HEAP_MIB_MIN} MiB; "
            f"pass at least {needed}MiB"
        )
    return {keys[0]: f"{heap}m", keys[1]: f"{total_mib - heap}m"}
