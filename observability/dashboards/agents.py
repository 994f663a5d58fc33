"""The dashboard of agents: allocation, the load of their containers, and launches."""

from observability.dashboards.model import Dashboard, Panel, Row, bars, graph, quantile

SERIES_MAX = 10
AGENT = "{{hostname}} {{instance}}"


def _busiest(title: str, description: str, unit: str, expression: str) -> Panel:
    description += f" The {SERIES_MAX} agents with the highest values are shown."
    return graph(title, description, unit, {AGENT: f"topk({SERIES_MAX}, {expression})"})


def _fullest(noun: str, resource: str) -> Panel:
    allocated, capacity = (
        f'max by (agent) (quorate_agent_{name}{{resource="{resource}"}})'
        for name in ("allocated", "capacity")
    )
    names = "on (agent) group_left (hostname) topk by (agent) (1, quorate_agent_info)"
    fraction = f"{allocated} / ({capacity} > 0) * {names}"
    return bars(
        f"{noun} allocated by agent",
        "The fullest agents.",
        "percentunit",
        "{{hostname}} {{agent}}",
        f"topk({SERIES_MAX}, {fraction})",
    )


ALLOCATION = Row(
    "Allocation",
    (
        graph(
            "Agents by state",
            "The masters' view of the agents.",
            "none",
            {"{{state}}": "count by (state) (max by (agent, state) (quorate_agent_info))"},
        ),
        _fullest("CPUs", "cpus"),
        _fullest("Memory", "mem"),
    ),
)
CONTAINERS = Row(
    "Containers",
    (
        _busiest(
            "Container CPU", "Cores used.", "none", "rate(quorate_agent_cpu_seconds_total[5m])"
        ),
        _busiest(
            "Container memory",
            "The working set.",
            "bytes",
            "quorate_agent_memory_working_set_bytes",
        ),
        _busiest(
            "Sandbox disk space",
            "Space used by running tasks.",
            "bytes",
            "quorate_agent_disk_bytes",
        ),
        _busiest(
            "Throttled time",
            "Seconds per second that CPU limits stopped containers.",
            "none",
            "rate(quorate_agent_throttled_seconds_total[5m])",
        ),
        _busiest(
            "OOM kills by agent",
            "Kills in the last 10 minutes.",
            "none",
            "round(increase(quorate_agent_oom_kills_total[10m]))",
        ),
        _busiest(
            "Running containers", "Containers on one agent.", "none", "quorate_agent_containers"
        ),
    ),
)
LAUNCHES = Row(
    "Launches",
    (
        graph(
            "Launches",
            "Launches per second, by outcome.",
            "ops",
            {"{{outcome}}": "sum by (outcome) (rate(quorate_agent_launches_total[5m]))"},
        ),
        graph(
            "Launch latency",
            "Time from accepting a launch to a running container, including fetches.",
            "s",
            {
                "median": quantile(0.5, "quorate_agent_launch_seconds"),
                "99 %": quantile(0.99, "quorate_agent_launch_seconds"),
            },
        ),
        _busiest(
            "Agent memory",
            "The agent's own process.",
            "bytes",
            'process_resident_memory_bytes{job="quorate-agent"}',
        ),
    ),
)
DASHBOARD = Dashboard("agents", "Quorate agents", (ALLOCATION, CONTAINERS, LAUNCHES))
