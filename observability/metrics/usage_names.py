"""The names of the usage metrics, which masters and agents export under different prefixes."""

from observability.metrics.accounts import NS_PER_S

# Maps a field of `ContainerUsage` to the metric's name, its divisor (counters only) and its help.
WORKLOAD_COUNTERS = {
    "cpu_ns": ("cpu_seconds", NS_PER_S, "CPU time used."),
    "throttled_ns": ("throttled_seconds", NS_PER_S, "Time throttled by CPU quotas."),
    "periods": ("cpu_periods", 1, "CPU quota periods in which containers were runnable."),
    "throttled_periods": ("cpu_throttled_periods", 1, "CPU quota periods that were throttled."),
    "oom_kills": ("oom_kills", 1, "Processes that the kernel killed for lack of memory."),
}
COUNTERS = WORKLOAD_COUNTERS | {
    "io_read_bytes": ("read_bytes", 1, "Bytes read from disks."),
    "io_write_bytes": ("written_bytes", 1, "Bytes written to disks."),
    "received_bytes": ("received_bytes", 1, "Bytes received by containers in bridge mode."),
    "sent_bytes": ("sent_bytes", 1, "Bytes sent by containers in bridge mode."),
}
GAUGES = {
    "memory_bytes": ("memory_bytes", "Memory used by containers, including page cache."),
    "memory_rss_bytes": ("memory_rss_bytes", "Memory used by containers, without page cache."),
    "working_set_bytes": (
        "memory_working_set_bytes",
        "Memory used by containers, without the inactive page cache.",
    ),
    "disk_bytes": ("disk_bytes", "Disk space used by the sandboxes of running tasks."),
}
