// The overview: allocation, counts, conditions that need attention and the latest failures.

import { get } from "../lib/api.js";
import { lineChart } from "../lib/charts.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { href } from "../lib/router.js";
import { reasonOf, taskLink } from "../lib/task-table.js";
import { allocationStats, badge, card, columns, empty, heading, link, meter, notice, stat, stats, table, time } from "../lib/widgets.js";

const ROLE_COLUMNS = [
  ["Role", (role) => link(role.role, "role", { role: role.role })],
  ["Dominant share", (role) => meter(role.dominant_share_millionths, 1e6, format.percent(role.dominant_share_millionths / 1e6))],
  ["Allocated", (role) => format.resources(role.allocated)],
];
const FAILURE_COLUMNS = [
  ["Task", (task) => taskLink(task.framework_id, task.task_id)],
  ["State", (task) => badge(task.state)],
  ["Reason", reasonOf, "wrap"],
  ["Role", (task) => link(task.role, "role", { role: task.role })],
  ["Agent", (task) => link(task.agent_hostname || task.agent_id, "agent", { agent: task.agent_id })],
  ["Ended", (task) => time(task.stamp_ns)],
];

export async function overviewPage() {
  const overview = await get("overview");
  const { capacity, allocated, agents, tasks } = overview;
  return [
    heading("Overview", { about: overview.is_partial && "Tasks, frameworks and roles are limited to the roles that you may view." }),
    alerts(overview),
    stats(
      allocationStats(allocated, capacity),
      stat("Agents", format.number(sum(agents)), breakdown(agents), href("agents")),
      stat("Active tasks", format.number(sum(tasks)), breakdown(tasks), href("tasks")),
      stat("Frameworks", format.number(sum(overview.frameworks)), breakdown(overview.frameworks), href("frameworks")),
    ),
    columns(
      card("Allocation", trendChart(overview.trend), h("span", { class: "muted" }, "Share of the capacity")),
      card("Largest roles", table(ROLE_COLUMNS, overview.roles, "No role holds resources."), link("All roles", "roles")),
    ),
    card("Latest failures", table(FAILURE_COLUMNS, overview.failures, "No retained task has failed."),
      link("All failures", "tasks", { state: "failed" })),
  ];
}

function alerts({ agents, frameworks }) {
  const about = (tone, total, noun, state, page, query) => total > 0
    && notice(tone, `${format.count(total, noun)} ${total === 1 ? "is" : "are"} ${state}.`, link("Show", page, query));
  return [
    about("bad", agents.unreachable, "agent", "unreachable", "agents", { state: "unreachable" }),
    about("warning", agents.disconnected, "agent", "disconnected", "agents", { state: "disconnected" }),
    about("warning", frameworks.disconnected, "framework", "disconnected", "frameworks"),
  ];
}

function trendChart(trend) {
  if (trend.filter((row) => row[1] !== null).length < 2) return empty("The gateway has fewer than two samples for this time.");
  const series = ["CPU", "Memory"].map((name, index) => ({ name, points: trend.map((row) => [row[0], row[index + 1]]) }));
  return lineChart("Allocated share of CPU and memory", series, format.percent);
}

function sum(counts) {
  return Object.values(counts).reduce((total, each) => total + each, 0);
}

function breakdown(counts) {
  const present = Object.entries(counts).filter(([, total]) => total).sort((a, b) => b[1] - a[1]);
  return present.map(([state, total]) => `${format.number(total)} ${state.toLowerCase()}`).join(", ");
}
