// Charts of the analyses that run the allocator: the fit of a task shape, and the simulation.

import { lineChart } from "../lib/charts.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { card, columns, meter, stat, stats, table } from "../lib/widgets.js";

const RUNS = { recorded: "Recorded", replayed: "Replayed", changed: "With the changes" };

export function showFit({ fits, role, binding, resources, displaced, reasons }) {
  const most = Math.max(fits, ...resources.map((each) => each.enough_for));
  const value = (key) => (each) => format.units(each.resource, each[key]);
  return [
    stats(
      stat("Tasks that fit", format.number(fits), `In role ${role}`),
      stat("Limited by", format.resourceName(binding)),
      displaced?.tasks > 0 && stat("Displaced tasks", format.number(displaced.tasks), `${format.number(displaced.without_room)} without room`),
    ),
    card("Resources", table([
      ["Resource", (each) => format.resourceName(each.resource)],
      ["Per task", value("per_task"), "number"],
      ["Free", value("free"), "number"],
      ["Enough for", (each) => meter(each.enough_for, most, format.count(each.enough_for, "task"), { mark: fits, tone: "", isWide: true })],
      ["Stranded", value("stranded"), "number"],
      ["Limiting agents", (each) => format.number(each.limiting_agents), "number"],
    ], resources, "The shape has no resources.")),
    reasonCard(reasons),
  ];
}

export function showSimulation(result) {
  const runs = Object.entries(RUNS).filter(([key]) => result[key]).map(([key, name]) => ({ name, ...result[key] }));
  const [sinceMs, untilMs] = [result.since_ns / 1e6, result.until_ns / 1e6];
  const chart = (resource) => {
    const title = `${format.resourceName(resource)} allocation`;
    const series = runs.map(({ name, series: { [resource]: shares = [] } }) => ({
      name,
      isDashed: name === RUNS.replayed,
      points: shares.map((share, index) => [sinceMs + ((index + 0.5) * (untilMs - sinceMs)) / shares.length, share]),
    }));
    return card(title, lineChart(title, series, format.percent));
  };
  const resources = ["cpus", "mem"].filter((resource) => result.recorded.series[resource]?.length);
  const roles = Object.keys(result.recorded.roles).sort();
  return [
    card(`Waiting times of ${format.count(result.tasks, "task")}`, table([
      ["Run", (run) => run.name],
      ...[["Mean", "mean_s"], ["Median", "p50_s"], ["95th percentile", "p95_s"], ["Longest", "max_s"]]
        .map(([title, key]) => [title, (run) => wait(run.waits[key]), "number"]),
      ["Never started", (run) => format.number(run.waits.never_started), "number"],
      ...resources.map((resource) => [`${format.resourceName(resource)} allocated`,
        (run) => meter(run.utilization[resource] ?? 0, 1, format.percent(run.utilization[resource] ?? 0))]),
    ], runs, "")),
    resources.length > 0 && columns(...resources.map(chart)),
    card("Mean wait by role", table([
      ["Role", (role) => role],
      ...runs.map((run) => [run.name, (role) => wait(run.roles[role]?.mean_s ?? null), "number"]),
    ], roles, "No role had tasks.")),
    reasonCard(result.reasons),
  ];
}

function wait(seconds) {
  return seconds === null ? null : format.duration(seconds);
}

function reasonCard(reasons) {
  return reasons.length > 0
    && card("Reasons", h("ul", { class: "findings padded" }, reasons.map((text) => h("li", {}, format.sentence(text)))));
}
