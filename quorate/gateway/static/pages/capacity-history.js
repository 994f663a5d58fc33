// Charts of the analyses that read Prometheus: the forecast, the sizes and the cost.

import { lineChart, stackedBar } from "../lib/charts.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { card, columns, empty, meter, notice, pagedTable, stat, stats } from "../lib/widgets.js";

const ROWS = 50;
const NAMED_CHARGES = 4;

export function showForecasts(forecasts) {
  return [
    warnings(forecasts.map((each) => each.warning)),
    stats(forecasts.filter((each) => each.days.length).map((each) => stat(
      `${format.resourceName(each.resource)} runs out`,
      each.runs_out ?? `Not in ${each.days.length} days`,
      each.runs_out_earliest !== each.runs_out_latest && `Between ${each.runs_out_earliest} and ${each.runs_out_latest ?? "a later date"}`,
    ))),
    forecasts.length > 0 && columns(...forecasts.map(forecastCard)),
  ];
}

function forecastCard({ resource, history, days, capacity, reason, error, same_day_last_week_error: baseline }) {
  const title = `Daily peak of allocated ${format.resourceName(resource).replace("Memory", "memory")}`;
  const known = history.map(([date, peak]) => [Date.parse(date), peak]);
  const expected = days.map((day) => [Date.parse(day.date), day.peak]);
  const all = [...known, ...expected];
  const series = [
    { name: "History", points: withGaps(known) },
    days.length > 0 && { name: "Forecast with its range", points: expected, band: days.map((day) => [Date.parse(day.date), day.low, day.high]) },
    capacity !== null && { name: "Capacity", color: 2, isDashed: true, points: all.map(([ms]) => [ms, capacity]) },
  ];
  return card(title, [
    all.length > 1 && lineChart(title, series.filter(Boolean), (value) => format.units(resource, value), { isBytes: format.isBytes(resource) }),
    h("p", { class: "padded muted" }, format.sentence(reason), error !== null && baseline !== null
      && ` The back-test error is ${format.percent(error)}, against ${format.percent(baseline)} for the same day last week.`),
  ]);
}

// Breaks the line where days are missing.
function withGaps(points) {
  return points.flatMap((point, index) => (index && point[0] - points[index - 1][0] > 86400000 ? [[point[0] - 1, null], point] : [point]));
}

export function showSizes(rows, query) {
  const value = (key) => (row) => (row[key] === null ? null : format.units(row.resource, row[key]));
  const comparison = ({ recommended, requested }) => recommended !== null && requested > 0 && meter(
    recommended,
    Math.max(recommended, requested),
    `${recommended > requested ? "+" : "−"}${format.percent(Math.abs(recommended / requested - 1))}`,
    { mark: requested, tone: recommended > requested ? "warning" : "good" },
  );
  return [
    warnings(rows.map((row) => row.warning)),
    card("Recommended requests", pagedTable([
      ["Service or job", (row) => row.workload],
      ["Scheduler", (row) => row.scheduler],
      ["Role", (row) => row.role],
      ["Resource", (row) => format.resourceName(row.resource)],
      ["Requested", value("requested"), "number"],
      ["Recommended", value("recommended"), "number"],
      ["Change", comparison],
      ["Reason", (row) => row.reason, "wrap"],
    ], pageOf(rows, query), "Prometheus has no usage of any service or job.")),
  ];
}

export function showCost(bill, query) {
  const money = (value) => value.toLocaleString("en-US", { minimumFractionDigits: 2, maximumFractionDigits: 2 });
  const charges = bill.charges.toSorted((a, b) => b.cost - a.cost);
  const parts = charges.slice(0, NAMED_CHARGES + 1).map((each) => [`${each.name} ${format.percent(each.share)}`, each.cost]);
  const rest = charges.slice(NAMED_CHARGES + 1).reduce((sum, each) => sum + each.cost, 0);
  if (rest) parts.push([`All others ${format.percent(rest / bill.total)}`, rest]);
  const hours = (resource) => (each) => (resource in each.hours ? format.number(each.hours[resource], 0) : null);
  return [
    warnings(bill.warnings),
    card(`The bill of ${money(bill.total)} from ${bill.start.slice(0, 10)} to ${bill.end.slice(0, 10)}`, charges.length ? stackedBar(parts) : empty("Nothing was allocated.")),
    card("Charges", pagedTable([
      ["Role", (each) => each.name],
      ["Cost", (each) => money(each.cost), "number"],
      ["Share", (each) => meter(each.share, 1, format.percent(each.share), { tone: "" })],
      ["Core-hours", hours("cpus"), "number"],
      ["GiB-hours", hours("mem"), "number"],
      ["Reason", (each) => each.reason, "wrap"],
    ], pageOf(charges, query), "Nothing was allocated.")),
  ];
}

function pageOf(rows, query) {
  const offset = Number(query.offset) || 0;
  return { items: rows.slice(offset, offset + ROWS), offset, limit: ROWS, total: rows.length };
}

function warnings(texts) {
  return [...new Set(texts.filter(Boolean))].slice(0, 5).map((text) => notice("warning", format.sentence(text)));
}
