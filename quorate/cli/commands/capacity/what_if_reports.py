"""Prints the results of `fit` and `simulate` as tables with reasons, or as JSON."""

import json
import sys
from collections.abc import Sequence

import msgspec

from master.history.records import Period
from protocol.support.tables import Column, print_table
from protocol.support.text import count_of, escape
from quorate.planning.amounts import format_units
from quorate.planning.coverage import format_period
from quorate.planning.fit import Fit
from quorate.planning.measures import Measures, Waits
from quorate.planning.simulate import Simulation

ALL_ROLES = "(all)"


def show_fit(result: Fit, form: str) -> None:
    if form == "json":
        _print_json(result)
        return
    verb = "fits" if result.fits == 1 else "fit"
    sys.stdout.write(f"{count_of(result.fits, 'more task')} {verb} in the role {result.role}.\n\n")
    rows = [
        (
            each.resource,
            format_units(each.resource, each.per_task),
            format_units(each.resource, each.free),
            str(each.enough_for),
            format_units(each.resource, each.stranded),
            str(each.limiting_agents),
        )
        for each in result.resources
    ]
    _print_rows(
        ("RESOURCE",), ("PER TASK", "FREE", "ENOUGH FOR", "STRANDED", "LIMITING AGENTS"), rows
    )
    _print_reasons(result.reasons)


def show_simulation(result: Simulation, form: str) -> None:
    if form == "json":
        _print_json(result)
        return
    period = format_period(Period(result.since_ns, result.until_ns))
    sys.stdout.write(f"Replayed {count_of(result.tasks, 'task')} {period}.\n\n")
    cases: dict[str, Measures] = {"recorded": result.recorded, "replayed": result.replayed}
    if result.changed is not None:
        cases["changed"] = result.changed
    roles = sorted({role for each in cases.values() for role in each.roles})
    rows = [
        (role, case, *_format_waits(each.roles.get(role, Waits(0, 0))))
        for role in roles
        for case, each in cases.items()
    ]
    if len(roles) > 1:
        rows += [(ALL_ROLES, case, *_format_waits(each.waits)) for case, each in cases.items()]
    numbers = ("TASKS", "MEAN WAIT", "MEDIAN", "P95", "MAX", "NEVER STARTED")
    _print_rows(("ROLE", "CASE"), numbers, rows)
    sys.stdout.write("\n")
    rows = [
        (name, *(_format_fraction(each.utilization[name]) for each in cases.values()))
        for name in result.recorded.utilization
    ]
    _print_rows(("UTILIZATION",), [case.upper() for case in cases], rows)
    _print_reasons(result.reasons)


def _format_waits(waits: Waits) -> tuple[str, ...]:
    times = map(_format_seconds, (waits.mean_s, waits.p50_s, waits.p95_s, waits.max_s))
    return str(waits.tasks), *times, str(waits.never_started)


def _format_seconds(seconds: float | None) -> str:
    if seconds is None:
        return "-"
    for unit_s, unit in ((86_400, "d"), (3600, "h"), (60, "m")):
        if seconds >= 2 * unit_s:
            return f"{seconds / unit_s:.1f}{unit}"
    return f"{seconds:.1f}s"


def _format_fraction(fraction: float | None) -> str:
    return "-" if fraction is None else f"{fraction:.1%}"


def _print_rows(
    names: Sequence[str], numbers: Sequence[str], rows: Sequence[Sequence[str]]
) -> None:
    def column(index: int, title: str) -> Column:
        return Column(title, lambda row, _: row[index], is_number=index >= len(names))

    print_table([column(*each) for each in enumerate((*names, *numbers))], rows)


def _print_reasons(reasons: Sequence[str]) -> None:
    sys.stdout.write("\n" + "".join(f"{escape(each)}\n" for each in reasons))


def _print_json(result: Fit | Simulation) -> None:
    sys.stdout.write(json.dumps(msgspec.to_builtins(result), indent=2) + "\n")
