"""The cluster dashboard, an overview that needs no recording rules."""

from collections.abc import Iterator

from observability.dashboards.grafana import Json, to_json
from observability.dashboards.model import Dashboard, Panel, Row, graph, quantile, stat


def capacity_panel(title: str, resource: str, unit: str) -> Panel:
    """Return the graph of one resource's totals."""
    match = f'{{resource="{resource}"}}'
    names = ("capacity", "allocated", "used", "offered", "borrowed")
    totals = {name: f"max(quorate_resources_{name}{match})" for name in names}
    for name in ("allocated", "offered", "borrowed"):  # These series are absent at zero.
        totals[name] += f" or 0 * {totals['capacity']}"
    totals["revocable"] = totals.pop("borrowed")
    return graph(
        title, f"Capacity, allocation, actual usage and offers of {resource}.", unit, totals
    )


def _allocated_fraction(resource: str) -> str:
    match = f'{{resource="{resource}"}}'
    return f"max(quorate_resources_allocated{match}) / max(quorate_resources_capacity{match})"


# Every master counts the same change, so the counts must not be added up.
LEADER_CHANGES = graph(
    "Leader changes",
    "Changes in the last 10 minutes. A healthy cluster shows none.",
    "none",
    {"changes": "round(max(increase(quorate_log_leader_changes_total[10m])))"},
)
COMMIT_LATENCY = graph(
    "Commit latency",
    "Time from an append until a quorum has synced it.",
    "s",
    {
        "median": quantile(0.5, "quorate_log_commit_seconds"),
        "99 %": quantile(0.99, "quorate_log_commit_seconds"),
    },
)
SUMMARY = Row(
    "Summary",
    (
        stat(
            "Masters up",
            "Masters that respond to scrapes.",
            "none",
            'sum(up{job="quorate-master"})',
        ),
        stat(
            "Connected agents",
            "Agents with a connection to the leader.",
            "none",
            'max(quorate_agents{state="connected"})',
        ),
        stat(
            "Running tasks",
            "Tasks of all roles.",
            "none",
            'max(quorate_tasks{state="RUNNING"}) or 0 * max(quorate_log_is_leader)',
        ),
        stat(
            "Longest wait",
            "Age of the oldest request for a task that is not launched yet.",
            "s",
            "max(quorate_role_oldest_wait_seconds)",
        ),
        stat(
            "CPUs allocated",
            "Fraction of the capacity.",
            "percentunit",
            _allocated_fraction("cpus"),
        ),
        stat(
            "Memory allocated",
            "Fraction of the capacity.",
            "percentunit",
            _allocated_fraction("mem"),
        ),
    ),
)
CAPACITY = Row(
    "Capacity",
    (
        capacity_panel("CPUs", "cpus", "none"),
        capacity_panel("Memory", "mem", "bytes"),
        graph(
            "Dominant share",
            "The largest fraction of any resource that a role holds.",
            "percentunit",
            {"{{role}}": "max by (role) (quorate_role_dominant_share)"},
        ),
    ),
)
MEMBERS = Row(
    "Tasks and membership",
    (
        graph("Tasks", "Tasks by state.", "none", {"{{state}}": "max by (state) (quorate_tasks)"}),
        graph(
            "Agents",
            "Agents by connection state.",
            "none",
            {
                "{{state}}": "max by (state) (quorate_agents)",
                "held by the mass-failure guard": "max(quorate_agents_held)",
            },
        ),
        graph(
            "Frameworks",
            "Frameworks by connection state.",
            "none",
            {"{{state}}": "max by (state) (quorate_frameworks)"},
        ),
    ),
)
MASTERS = Row(
    "Masters",
    (
        graph(
            "Offers",
            "Offers per second, by outcome.",
            "ops",
            {"{{outcome}}": "sum by (outcome) (rate(quorate_offers_total[5m]))"},
        ),
        COMMIT_LATENCY,
        LEADER_CHANGES,
    ),
)
ROWS = (SUMMARY, CAPACITY, MEMBERS, MASTERS)
DASHBOARD = Dashboard("cluster", "Quorate cluster", ROWS, "1h")


def expressions() -> Iterator[str]:
    """Yield every PromQL query of the dashboard."""
    for panel in DASHBOARD.panels():
        for expression, _ in panel.queries:
            yield expression


def cluster_dashboard() -> Json:
    """Return the dashboard's JSON without selectors, for a Prometheus with one cluster."""
    return to_json(DASHBOARD, has_selectors=False)
