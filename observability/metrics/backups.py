"""The metric of a log member's scheduled backups."""

from collections.abc import Callable

from prometheus_client import CollectorRegistry, Gauge


def register_backup_metrics(registry: CollectorRegistry, newest_ns: Callable[[], int]) -> None:
    """Export the time of the newest backup, which `newest_ns` returns."""
    Gauge(
        "quorate_log_backup_timestamp_seconds",
        "Unix time of this member's newest scheduled backup, or 0 if none is known. It exists only "
        "if `backup_dir` is set.",
        registry=registry,
    ).set_function(lambda: newest_ns() / 1e9)
