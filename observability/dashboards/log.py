"""The dashboard of the replicated log and of the masters' processes."""

from observability.dashboards.cluster import COMMIT_LATENCY, LEADER_CHANGES
from observability.dashboards.model import Dashboard, Panel, Row, graph, quantile

MASTERS = '{job="quorate-master"}'


def _by_master(title: str, description: str, unit: str, expression: str) -> Panel:
    return graph(title, description, unit, {"{{instance}}": expression})


CONSENSUS = Row(
    "Consensus",
    (
        _by_master("Leader", "1 while a master leads.", "none", "quorate_log_is_leader"),
        LEADER_CHANGES,
        COMMIT_LATENCY,
        _by_master(
            "Fsync latency",
            "99th percentile of a write to the log.",
            "s",
            quantile(0.99, "quorate_log_fsync_seconds", "instance"),
        ),
    ),
)
APPLY_LOOP = Row(
    "Apply loop",
    (
        graph(
            "Events",
            "Events logged per second.",
            "ops",
            {"events": f"sum(rate(quorate_loop_events_total{MASTERS}[5m]))"},
        ),
        _by_master(
            "Queued commands",
            "Commands that wait for the apply loop.",
            "none",
            f"quorate_loop_queued{MASTERS}",
        ),
        graph(
            "Rejected commands",
            "Commands per second that were refused, or that found the queue full.",
            "ops",
            {
                "{{reason}}": f"sum by (reason) (rate(quorate_loop_refused_total{MASTERS}[5m]))",
                "queue full": f"sum(rate(quorate_loop_overloaded_total{MASTERS}[5m]))",
            },
        ),
    ),
)
PROCESSES = Row(
    "Processes",
    (
        _by_master(
            "Master CPU",
            "A master is saturated near one core.",
            "none",
            f"rate(process_cpu_seconds_total{MASTERS}[5m])",
        ),
        _by_master(
            "Master memory", "Resident memory.", "bytes", f"process_resident_memory_bytes{MASTERS}"
        ),
        _by_master(
            "File descriptors",
            "The fraction of the limit that is open.",
            "percentunit",
            f"process_open_fds{MASTERS} / process_max_fds{MASTERS}",
        ),
        _by_master("Snapshot size", "The newest snapshot.", "bytes", "quorate_log_snapshot_bytes"),
    ),
)
DASHBOARD = Dashboard("log", "Quorate log", (CONSENSUS, APPLY_LOOP, PROCESSES))
