"""The capacity dashboard: headroom, trends, waste, racks and zones."""

from observability.dashboards.model import Dashboard, Panel, Row, bars, graph, stat

RESOURCES = {"cpus": ("CPUs", "none"), "mem": ("Memory", "bytes")}


def _total(name: str, resource: str) -> str:
    return f'sum(cluster:quorate_resources_{name}:max{{resource="{resource}"}})'


def _headroom(resource: str) -> tuple[Panel, ...]:
    noun, unit = RESOURCES[resource]
    capacity, allocated, used = (
        _total(each, resource) for each in ("capacity", "allocated", "used")
    )
    free = f"{capacity} - {allocated}"
    largest_rack = f'max(cluster_rack:quorate_rack_capacity:max{{resource="{resource}", rack!=""}})'
    return (
        stat(f"{noun} free", "Capacity that is not allocated.", unit, free),
        stat(
            f"{noun} free without a rack",
            "Free capacity after the loss of the largest rack. If it is negative, some tasks "
            "could not be replaced. It needs the agent attribute `rack`.",
            unit,
            f"{free} - {largest_rack}",
        ),
        stat(
            f"{noun} allocated but unused",
            "`quorate capacity size` recommends smaller requests.",
            unit,
            f"clamp_min({allocated} - {used}, 0)",
        ),
    )


def _history(resource: str) -> tuple[Panel, ...]:
    noun, unit = RESOURCES[resource]
    match = f'{{resource="{resource}"}}'
    earlier = f"sum(cluster:quorate_resources_allocated:max{match} offset 1w)"
    unavailable = f"sum(max by (state) (quorate_resources_unavailable{match}))"
    unavailable += f" or 0 * {_total('capacity', resource)}"  # The series is absent at zero.
    return (
        graph(
            f"{noun} over time",
            "`quorate capacity forecast` continues the weekly pattern and the trend.",
            unit,
            {
                **{name: _total(name, resource) for name in ("capacity", "allocated", "used")},
                "allocated a week earlier": earlier,
                "on unavailable agents": unavailable,
            },
        ),
        graph(
            f"{noun} wanted",
            "Requests that no offer covers. A role includes its sub-roles.",
            unit,
            {"{{role}}": f"max by (role) (quorate_role_wanted{match})"},
        ),
        graph(
            f"{noun} free on one agent",
            "The most that one agent has free. A larger task does not fit, whatever the total.",
            unit,
            {"largest": f"max(quorate_agent_capacity{match} - quorate_agent_allocated{match})"},
        ),
    )


def _fill(domain: str, labels: str, legend: str) -> Panel:
    allocated, capacity = (
        f'max by ({labels}, resource) (quorate_{domain}_{name}{{resource=~"cpus|mem|gpus"}})'
        for name in ("allocated", "capacity")
    )
    return bars(
        f"Allocation by {domain}",
        f"The allocated fraction of each {domain}'s capacity.",
        "percentunit",
        f"{legend} {{{{resource}}}}",
        f"{allocated} / ({capacity} > 0)",
    )


def _hours(resource: str, title: str, divisor: str) -> Panel:
    seconds = f'quorate_role_allocated_seconds_total{{resource="{resource}"}}'
    return bars(
        title,
        "Allocation over the dashboard's time range. `quorate capacity cost` turns it into money.",
        "none",
        "{{role}}",
        f"sum by (role) (increase({seconds}[1h])) / {divisor}",
    )


DASHBOARD = Dashboard(
    "capacity",
    "Quorate capacity",
    (
        Row("Headroom", (*_headroom("cpus"), *_headroom("mem"))),
        Row("History", (*_history("cpus"), *_history("mem"))),
        Row(
            "Racks and zones",
            (_fill("rack", "zone, rack", "{{zone}} {{rack}}"), _fill("zone", "zone", "{{zone}}")),
        ),
        Row(
            "Consumption by role",
            (_hours("cpus", "Core-hours", "3600"), _hours("mem", "GiB-hours", "3600 / 2^30")),
        ),
    ),
    "7d",
)
