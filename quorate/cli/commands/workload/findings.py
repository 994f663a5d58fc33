"""Describe a workload in the form of the findings that `quorate explain` prints."""

from protocol.messages.operator import Finding
from protocol.support.text import count_of, escape
from schedulers.sdk.workloads import Workload


def explain_workload(workload: Workload) -> tuple[Finding, ...]:
    """Return a workload's state, its reason for waiting and its last failure."""
    name = f"{workload.kind}:{workload.name}"
    counts = f"{workload.running} of {workload.wanted} running"
    texts = {
        "STATE": f"{workload.state}: {counts}, {count_of(workload.restarts, 'restart')}",
        "WAITING": workload.reason,
        "FAILURE": workload.failed_task_id
        and f"a task has failed; `quorate logs --previous {name}` prints its output",
    }
    about = escape(f"{name} in role {workload.role}")
    return tuple(
        Finding(about=about, reason=reason, text=escape(text))
        for reason, text in texts.items()
        if text
    )
