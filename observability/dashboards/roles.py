"""The dashboard of roles: fair shares, quotas, waiting times and efficiency."""

from observability.dashboards.model import Dashboard, Panel, Row, graph, quantile


def _by_role(title: str, description: str, unit: str, expression: str) -> Panel:
    return graph(title, description, unit, {"{{role}}": expression})


def _quota(bound: str) -> Panel:
    return graph(
        f"Use of quota {bound}s",
        f"A role's resources as a fraction of its {bound}.",
        "percentunit",
        {
            "{{role}} {{resource}}": "max by (role, resource) (quorate_role_quota_used)"
            f" / (max by (role, resource) (quorate_role_quota_{bound}) > 0)"
        },
    )


def _efficiency(title: str, resource: str, used: str) -> Panel:
    # Allocated-seconds are for the exact role, like the usage, and they include short tasks.
    allocated = f'rate(quorate_role_allocated_seconds_total{{resource="{resource}"}}[5m])'
    description = "A low ratio means that the role's tasks ask for more than they use."
    return _by_role(
        title, description, "percentunit", f"{used} / (sum by (role) ({allocated}) > 0)"
    )


FAIRNESS = Row(
    "Fairness",
    (
        _by_role(
            "Dominant share over weight",
            "Among roles that wait, equal lines mean fair shares. The lowest gets the next offer.",
            "percentunit",
            "max by (role) (quorate_role_dominant_share) / max by (role) (quorate_role_weight)",
        ),
        _by_role(
            "CPUs by role",
            "Allocated CPUs, including sub-roles.",
            "none",
            'max by (role) (quorate_role_allocated{resource="cpus"})',
        ),
        _by_role(
            "Memory by role",
            "Allocated memory, including sub-roles.",
            "bytes",
            'max by (role) (quorate_role_allocated{resource="mem"})',
        ),
    ),
)
WAITING = Row(
    "Waiting",
    (
        _by_role(
            "Waiting tasks",
            "Requested tasks that no offer covers.",
            "none",
            "max by (role) (quorate_role_wanted_tasks)",
        ),
        _by_role(
            "Longest current wait",
            "Age of the oldest request that is not launched yet.",
            "s",
            "max by (role) (quorate_role_oldest_wait_seconds)",
        ),
        _by_role(
            "Wait before a launch",
            "95th percentile of the time from a request to its launch.",
            "s",
            quantile(0.95, "quorate_role_wait_seconds", "role"),
        ),
        _by_role(
            "Time to start",
            "95th percentile of the time from a launch to a running task.",
            "s",
            quantile(0.95, "quorate_role_start_seconds", "role"),
        ),
    ),
)
EFFICIENCY = Row(
    "Usage against allocation",
    (
        _efficiency(
            "CPU used of allocated",
            "cpus",
            "sum by (role) (rate(quorate_role_cpu_seconds_total[5m]))",
        ),
        _efficiency(
            "Memory used of allocated",
            "mem",
            "max by (role) (avg_over_time(quorate_role_memory_working_set_bytes[5m]))",
        ),
    ),
)
DASHBOARD = Dashboard(
    "roles",
    "Quorate roles and fairness",
    (FAIRNESS, Row("Quotas", (_quota("limit"), _quota("guarantee"))), WAITING, EFFICIENCY),
)
