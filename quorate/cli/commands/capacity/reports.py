"""Compute and print the results of `quorate capacity size`, `forecast` and `cost`."""

import json
from collections.abc import Iterable, Sequence
from dataclasses import asdict
from fnmatch import fnmatchcase
from typing import Any, Literal

import typer

from observability.capacity.cost import Charge, divide_bill
from observability.capacity.forecast import WEEK, Forecast, forecast
from observability.capacity.series import format_amount, is_in_bytes
from observability.capacity.sizing import Recommendation, recommend
from protocol.model.quantities import parse_quantities
from protocol.parsing.numbers import parse_number, show
from protocol.parsing.resource_lists import split_unreserved
from protocol.support.tables import Column, print_table
from protocol.support.text import escape
from quorate.cli.commands.capacity.sources import Source
from quorate.cli.target import CommandError, MisuseError

WARNINGS_MAX = 10
PRICE_MAX = 1e9


def _amount(title: str, field: str) -> Column:
    def cell(row: Any, _: int) -> str:
        amount = getattr(row, field)
        return "-" if amount is None else format_amount(row.resource, amount)

    return Column(title, cell, is_number=True)


NAME = Column("NAME", lambda row, _: row.name, shrinks=True)
WORKLOAD = Column("NAME", lambda row, _: row.workload, shrinks=True)
SCHEDULER = Column("SCHEDULER", lambda row, _: row.scheduler or "-")
ROLE = Column("ROLE", lambda row, _: row.role or "-")
RESOURCE = Column("RESOURCE", lambda row, _: row.resource)
REASON = Column("REASON", lambda row, _: row.reason)


def show_sizes(
    source: Source, patterns: Sequence[str], history_s_min: float, saving: float, form: str
) -> list[Recommendation]:
    """Print and return the recommendations. Raises: CommandError if there is none; HistoryError."""
    usage, requests = (
        (source.read_file(), []) if source.file else source.open_prometheus().read_workloads()
    )
    rows = recommend(usage, requests, history_s_min=history_s_min, saving=saving)
    selected = {row.name for each in patterns or ["*"] for row in _select(rows, each)}
    rows = [row for row in rows if row.name in selected]
    _require_result(rows, any(row.recommended for row in rows), "lower --min-history")
    amounts = [_amount(each.upper(), each) for each in ("requested", "median", "recommended")]
    names = (
        (WORKLOAD, SCHEDULER, ROLE) if any(row.scheduler or row.role for row in rows) else (NAME,)
    )
    _print(rows, (*names, RESOURCE, *amounts[0 if requests else 1 :], REASON), form)
    return rows


def _select(rows: Sequence[Recommendation], pattern: str) -> list[Recommendation]:
    """Return the rows that match `NAME` or `SCHEDULER:ROLE:NAME`. Raises: CommandError.

    The leading slash of a service's id is optional, but `/a` prefers the service to a job `a`.
    """

    def matches(name: str) -> bool:
        return name == pattern or fnmatchcase(name.lstrip("/"), pattern.lstrip("/"))

    found = [row for row in rows if matches(row.workload) or _is_named_in_full(row, pattern)]
    if not found and rows:
        raise CommandError(f"the history has no service {show(pattern)}; omit it to list all")
    services = [row for row in found if pattern.startswith("/") and row.workload.startswith("/")]
    return services or found


def _is_named_in_full(row: Recommendation, pattern: str) -> bool:
    full = str(row.identity)
    return pattern.count(":") >= 2 and (full == pattern or fnmatchcase(full, pattern))


def show_forecasts(
    source: Source,
    capacity: str,
    horizon_days: int,
    measure: Literal["allocated", "used"],
    form: str,
) -> None:
    """Print the forecasts. Raises: CommandError if there is none; HistoryError."""
    limits = _parse_capacity(capacity)
    history = source.read_file() if source.file else source.open_prometheus().read_totals(measure)
    if unknown := set(limits) - {each.resource for each in history}:
        raise MisuseError(f"--capacity: the history has no resource {show(min(unknown))}")
    rows = forecast(history, limits, horizon_days)
    _require_result(rows, any(row.days for row in rows), "give a longer history")
    columns = (
        NAME,
        RESOURCE,
        _amount("CAPACITY", "capacity"),
        Column("PEAK NEXT WEEK", lambda row, _: _format_peak(row)),
        Column("TREND/WEEK", lambda row, _: _format_trend(row), is_number=True),
        Column("ERROR", lambda row, _: _format_percent(row.error), is_number=True),
        Column("NAIVE", lambda row, _: _format_percent(row.same_day_last_week_error), True),
        REASON,
    )
    _print(rows, columns, form)
    if form == "table":
        typer.echo(
            "\nERROR is the mean error of one-week forecasts in a back-test on this history.\n"
            "NAIVE is the error of repeating the same day of the previous week."
        )


def _format_peak(row: Forecast) -> str:
    if not row.days:
        return "-"
    day = max(row.days[:WEEK], key=lambda each: each.peak)
    peak, low, high = (format_amount(row.resource, each) for each in (day.peak, day.low, day.high))
    return f"{peak} ({low} to {high})"


def _format_trend(row: Forecast) -> str:
    if row.trend_per_day is None:
        return "-"
    sign = "-" if row.trend_per_day < 0 else "+"
    return sign + format_amount(row.resource, abs(row.trend_per_day) * WEEK)


def _format_percent(fraction: float | None) -> str:
    return "-" if fraction is None else f"{fraction:.1%}"


def show_costs(
    source: Source, total: float | None, price: str, capacity: str, depth: int, form: str
) -> None:
    """Print the charges of the roles. Raises: CommandError, HistoryError."""
    if total is None and not price:
        raise MisuseError(
            "pass --bill AMOUNT for the period, or prices such as --price cpus=0.03,mem=0.004"
        )
    try:
        items = split_unreserved(price) if price else []
        prices = {item.name: parse_number(item.value, 0, PRICE_MAX) for item in items}
    except ValueError as error:
        raise MisuseError(f"--price: {error}") from None
    limits = _parse_capacity(capacity)
    if source.file:
        history, period_s = source.read_file(), 0.0
    else:
        server = source.open_prometheus()
        history, period_s = server.read_allocations(), server.end_s - server.start_s
    bill = divide_bill(history, limits, total=total, prices=prices, depth=depth, period_s=period_s)
    _warn(bill.warnings)
    if form == "json":
        typer.echo(json.dumps(asdict(bill), indent=2))
        return

    def hours(resource: str) -> Column:
        title = f"{resource.upper()} {'GiB-' if is_in_bytes(resource) else ''}HOURS"
        return Column(title, lambda row, _: f"{row.hours[resource]:.2f}", is_number=True)

    columns = (
        NAME,
        Column("COST", lambda row, _: f"{row.cost:.2f}", is_number=True),
        Column("SHARE", lambda row, _: _format_percent(row.share), is_number=True),
        *map(hours, bill.prices),
        REASON,
    )
    sums = {name: sum(each.hours[name] for each in bill.charges) for name in bill.prices}
    period = f"{bill.start} to {bill.end}"
    print_table(columns, [*bill.charges, Charge("(total)", bill.total, 1, sums, period)])


def _parse_capacity(text: str) -> dict[str, float]:
    """Return amounts in cores or bytes."""
    try:
        amounts = parse_quantities(text) if text else {}
    except ValueError as error:
        raise MisuseError(f"--capacity: {error}") from None
    return {name: each if is_in_bytes(name) else each / 1000 for name, each in amounts.items()}


def _require_result(
    rows: Sequence[Recommendation | Forecast], has_result: bool, remedy: str
) -> None:
    if not rows:
        raise CommandError("the history has only the capacity; add samples of usage")
    if not has_result:
        first, others = rows[0], f" (and {len(rows) - 1} more series)" if len(rows) > 1 else ""
        raise CommandError(
            escape(f"{first.name} {first.resource}{others}: {first.reason}; wait or {remedy}")
        )


def _print(rows: Sequence[Recommendation | Forecast], columns: Sequence[Column], form: str) -> None:
    _warn(f"{row.name} {row.resource}: {row.warning}" for row in rows if row.warning)
    if form == "json":
        typer.echo(json.dumps([asdict(row) for row in rows], indent=2))
    else:
        print_table(columns, rows)


def _warn(warnings: Iterable[str]) -> None:
    texts = list(warnings)
    if len(texts) > WARNINGS_MAX:
        texts[WARNINGS_MAX:] = [f"{len(texts) - WARNINGS_MAX} more series have gaps"]
    for text in texts:
        typer.echo(escape(f"quorate: warning: {text}"), err=True)
