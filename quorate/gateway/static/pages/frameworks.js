// The list of frameworks, and one framework with its tasks and the reasons why it waits.

import { get } from "../lib/api.js";
import { loadFindings } from "../lib/findings.js";
import * as format from "../lib/format.js";
import { taskTable } from "../lib/task-table.js";
import { badge, card, columns, fields, filters, heading, link, pagedTable, search, select, time } from "../lib/widgets.js";

const COLUMNS = [
  ["Framework", (each) => link(each.name, "framework", { framework: each.framework_id })],
  ["State", (each) => badge(each.state)],
  ["Principal", (each) => each.principal || null],
  ["Roles", roleLinks],
  ["Tasks", (each) => format.number(each.tasks), "number"],
  ["Allocated", (each) => format.resources(each.allocated)],
  ["Subscribed", (each) => time(each.subscribed_ns)],
];

export async function frameworksPage({ search: text, state, offset }) {
  const page = await get("frameworks", { search: text, state, offset });
  return [
    heading("Frameworks"),
    filters(search("Name or principal"), select("Show", "state", [["", "Current"], ["all", "Removed ones too"]])),
    card(format.count(page.total, "framework"), pagedTable(COLUMNS, page, "No framework matches.")),
  ];
}

export async function frameworkPage({ framework: id, before, state }) {
  const [framework, tasks, findings] = await Promise.all([
    get("framework", { framework: id }), get("tasks", { framework: id, before, state }), loadFindings({ framework: id }),
  ]);
  const labels = Object.entries(framework.labels).filter(([name]) => !name.startsWith("quorate."));
  return [
    heading(framework.name, { badges: badge(framework.state) }),
    columns(
      card("Details", fields({
        ID: framework.framework_id,
        Principal: framework.principal,
        Roles: roleLinks(framework),
        Host: framework.hostname,
        "Active tasks": format.number(framework.tasks),
        Allocated: format.resources(framework.allocated),
        "Failover timeout": format.duration(framework.failover_timeout_ns / 1e9),
        Subscribed: time(framework.subscribed_ns),
        "HTTP API": framework.labels["quorate.http"],
        "Web address": framework.web_url,
        Capabilities: framework.capabilities.join(", "),
        Labels: labels.length > 0 && format.pairs(Object.fromEntries(labels)),
      })),
      card("Why is it waiting?", findings),
    ),
    card("Tasks", taskTable(tasks, "Framework"), filters(select("Show", "state", [["", "Active"], ["all", "All"]]))),
  ];
}

function roleLinks(framework) {
  return framework.roles.map((role, index) => [index > 0 && ", ", link(role, "role", { role })]);
}
