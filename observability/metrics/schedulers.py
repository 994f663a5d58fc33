"""The metrics of the service, cron and batch schedulers."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

from prometheus_client import CollectorRegistry
from prometheus_client.metrics_core import CounterMetricFamily, GaugeMetricFamily, Metric

WORKLOADS_MAX = 2000  # Further services or jobs are summed as `other`.
OTHER = "other"


class Family(NamedTuple):
    """A metric. Each also has the label `framework`. The name of a counter ends in `_total`."""

    name: str
    labels: tuple[str, ...]
    description: str
    is_additive: bool = True  # Whether the sum over several workloads has a meaning.


Sample = tuple[Family, tuple[str, ...], float]

IS_LEADER = Family("quorate_scheduler_is_leader", (), "1 while this replica leads.")
STORAGE_FULL = Family(
    "quorate_scheduler_storage_full",
    (),
    "1 while the stored state has no room for new definitions.",
)
STORAGE_CAPACITY = Family(
    "quorate_scheduler_storage_capacity_bytes", (), "The most that all roles together may store."
)
STORAGE_USED = Family(
    "quorate_scheduler_storage_used_bytes",
    ("role",),
    "The size of a role's stored state, with the room that its accepted work has reserved. The "
    "empty role is the scheduler's own.",
)
STORAGE_LIMIT = Family(
    "quorate_scheduler_storage_limit_bytes",
    ("role",),
    "The most that a role may store, given what the other roles use.",
)
RESPONSES = Family(
    "quorate_scheduler_responses_total", ("code",), "HTTP responses of this replica, by status."
)
INSTANCES = Family(
    "quorate_service_instances",
    ("role", "workload", "state"),
    "Instances of a service that are wanted, available, or waiting for a launch.",
)
FAILURES = Family(
    "quorate_service_failures_total", ("role", "workload"), "Instances of a service that failed."
)
DEPLOYMENTS = Family("quorate_service_deployments", (), "Running deployments.")
ENDED_DEPLOYMENTS = Family(
    "quorate_service_deployments_ended_total",
    ("outcome",),
    "Deployments that succeeded, failed or were canceled.",
)
JOBS = Family("quorate_cron_jobs", ("role", "state"), "Jobs that are enabled or disabled.")
RUNS = Family(
    "quorate_cron_runs", ("role", "state"), "Runs that are queued, pending, running or retrying."
)
ENDED_RUNS = Family(
    "quorate_cron_runs_ended_total",
    ("role", "workload", "outcome"),
    "Runs of a job that succeeded, failed, or were killed, lost, missed or skipped for an overlap.",
)
LAST_SUCCESS = Family(
    "quorate_cron_last_success_timestamp_seconds",
    ("role", "workload"),
    "Time of a job's latest success.",
    is_additive=False,
)
DROPPED_NOTIFICATIONS = Family(
    "quorate_cron_notifications_dropped_total", (), "Notifications that were never delivered."
)
BATCH_ELEMENTS = Family(
    "quorate_batch_elements",
    ("role", "workload", "state"),
    "Batch jobs and array elements of a user that are waiting or running.",
)
BATCH_SHARE = Family(
    "quorate_batch_share_ratio",
    ("role", "workload"),
    "A user's dominant share of the cluster.",
    is_additive=False,
)
BATCH_ATTEMPTS = Family(
    "quorate_batch_attempts_ended_total",
    ("role", "outcome"),
    "Attempts that succeeded, failed, or were cancelled, preempted or lost.",
)
FAMILIES = (
    *(IS_LEADER, STORAGE_FULL, STORAGE_CAPACITY, STORAGE_USED, STORAGE_LIMIT, RESPONSES),
    *(INSTANCES, FAILURES, DEPLOYMENTS, ENDED_DEPLOYMENTS),
    *(JOBS, RUNS, ENDED_RUNS, LAST_SUCCESS, DROPPED_NOTIFICATIONS),
    *(BATCH_ELEMENTS, BATCH_SHARE, BATCH_ATTEMPTS),
)


class SchedulerMetrics:
    """Reads a replica's samples at each scrape, and adds up those with equal labels."""

    def __init__(
        self, registry: CollectorRegistry, framework: str, samples: Callable[[], Iterable[Sample]]
    ) -> None:
        self._framework, self._samples = framework, samples
        registry.register(self)

    def collect(self) -> Iterator[Metric]:
        """Yield all families."""
        values: dict[Family, Counter[tuple[str, ...]]] = {each: Counter() for each in FAMILIES}
        named: set[str] = set()
        for family, given, value in self._samples():
            labels = given
            if "workload" in family.labels:
                index = family.labels.index("workload")
                if len(named) < WORKLOADS_MAX:
                    named.add(labels[index])
                if labels[index] not in named:
                    if not family.is_additive:
                        continue
                    labels = (*labels[:index], OTHER, *labels[index + 1 :])
            values[family][labels] += value  # type: ignore[assignment]
        for family, rows in values.items():
            kind = CounterMetricFamily if family.name.endswith("_total") else GaugeMetricFamily
            metric = kind(family.name, family.description, labels=("framework", *family.labels))
            for labels, total in rows.items():
                metric.add_metric((self._framework, *labels), total)
            yield metric
