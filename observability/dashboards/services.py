"""The dashboard of services and jobs, and of their schedulers."""

from observability.dashboards.model import Dashboard, Panel, Row, bars, graph

SERIES_MAX = 20  # Grafana draws thousands of lines slowly, and they are unreadable.
WORKLOAD = "framework, role, workload"  # A name alone does not identify a workload.
LEGEND = "{{workload}} ({{framework}}, {{role}})"


def _top(expression: str) -> str:
    return f"topk({SERIES_MAX}, {expression})"


def _sum(metric: str, resource: str) -> str:
    """Return the value of each workload, counting a deposed leader's series only once."""
    series = f'quorate_workload_{metric}{{resource="{resource}"}}'
    return f"sum by ({WORKLOAD}) (max without (instance) ({series}))"


def _usage(noun: str, resource: str, unit: str) -> tuple[Panel, ...]:
    totals = {name: f"sum({_sum(name, resource)})" for name in ("used", "requested", "limit")}
    unused = f"clamp_min({_sum('requested', resource)} - {_sum('used', resource)}, 0)"
    return (
        graph(f"{noun} of the selection", "Totals of the selected workloads.", unit, totals),
        graph(
            f"{noun} used",
            "The workloads that use the most.",
            unit,
            {LEGEND: _top(_sum("used", resource))},
        ),
        bars(
            f"{noun} requested but unused",
            "`quorate capacity size` recommends better requests.",
            unit,
            LEGEND,
            _top(unused),
        ),
    )


def _instances(state: str) -> str:
    return f'max by ({WORKLOAD}) (quorate_service_instances{{state="{state}"}})'


def _storage(kind: str) -> str:
    return f"max by (framework, role) (quorate_scheduler_storage_{kind}_bytes)"


def _increases(counter: str, labels: str = WORKLOAD) -> str:
    return _top(f"round(sum by ({labels}) (increase({counter}[1h]))) > 0")


LIMITS = Row(
    "Limits",
    (
        graph(
            "CPU throttling",
            "The fraction of scheduling periods in which the CPU limit stopped a workload.",
            "percentunit",
            {
                LEGEND: _top(
                    f"sum by ({WORKLOAD}) (cluster_workload:quorate_workload_throttled:ratio5m)"
                )
            },
        ),
        bars(
            "OOM kills",
            "Processes killed at their memory limit during the time range.",
            "none",
            LEGEND,
            _increases("quorate_workload_oom_kills_total"),
        ),
    ),
)
SERVICES = Row(
    "Services",
    (
        graph(
            "Instances",
            "Instances of the selected services.",
            "none",
            {"{{state}}": "sum by (state) (max without (instance) (quorate_service_instances))"},
        ),
        graph(
            "Missing instances",
            "Instances that are wanted but not available.",
            "none",
            {LEGEND: _top(f"{_instances('wanted')} - {_instances('available')} > 0")},
        ),
        bars(
            "Failed instances",
            "Failures during the time range.",
            "none",
            LEGEND,
            _increases("quorate_service_failures_total"),
        ),
    ),
)
JOBS = Row(
    "Jobs",
    (
        graph(
            "Active runs",
            "Runs that have not ended, by state.",
            "none",
            {"{{state}}": "sum by (state) (max without (instance) (quorate_cron_runs))"},
        ),
        bars(
            "Runs without success",
            "Runs during the time range, by outcome.",
            "none",
            LEGEND + " {{outcome}}",
            _increases(
                'quorate_cron_runs_ended_total{outcome!="succeeded"}', f"{WORKLOAD}, outcome"
            ),
        ),
        bars(
            "Time since the last success",
            "The jobs with the oldest successes.",
            "s",
            LEGEND,
            _top(f"time() - max by ({WORKLOAD}) (quorate_cron_last_success_timestamp_seconds)"),
        ),
    ),
)
RESPONSES = "sum by (framework, code) (rate(quorate_scheduler_responses_total[5m]))"
SCHEDULERS = Row(
    "Schedulers",
    (
        graph(
            "Leading replicas",
            "Each scheduler should have one.",
            "none",
            {"{{framework}}": "sum by (framework) (quorate_scheduler_is_leader)"},
        ),
        graph(
            "Running deployments",
            "Deployments of all roles.",
            "none",
            {"{{framework}}": "max by (framework) (quorate_service_deployments)"},
        ),
        graph(
            "HTTP responses",
            "Responses per second, by status.",
            "reqps",
            {"{{framework}} {{code}}": RESPONSES},
        ),
        graph(
            "Storage used",
            "The share of its limit that each role uses in a scheduler's store.",
            "percentunit",
            {"{{framework}} {{role}}": _top(f"{_storage('used')} / {_storage('limit')}")},
        ),
    ),
)
USAGE = Row("Usage", (*_usage("CPUs", "cpus", "none"), *_usage("Memory", "mem", "bytes")))
DASHBOARD = Dashboard(
    "services", "Quorate services and jobs", (USAGE, LIMITS, SERVICES, JOBS, SCHEDULERS)
)
