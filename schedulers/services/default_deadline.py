"""The default deadline of a deployment, and of a stateful set's update."""

from schedulers.sdk import InstanceSpec

PROGRESS_DEADLINE_S = 600.0  # leaves time to fetch a large image


def progress_deadline_s(spec: InstanceSpec, min_ready_s: float = 0) -> float:
    """Return the time allowed without progress. Tasks that may start or stop slowly get more."""
    checks = [check for task in spec.tasks for check in task.checks]
    waits_ns = (max(each.grace_ns, each.delay_ns, each.interval_ns) for each in checks)
    start_s = max(waits_ns, default=0) / 1e9 + min_ready_s
    stop_s = max(task.kill_grace_ns for task in spec.tasks) / 1e9 + spec.stop_delay_s
    return max(PROGRESS_DEADLINE_S, 2 * start_s, 2 * stop_s)
