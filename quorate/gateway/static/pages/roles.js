// The role tree with shares and quotas, and one role with the reasons why it waits.

import { get } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { loadFindings } from "../lib/findings.js";
import * as format from "../lib/format.js";
import { taskTable } from "../lib/task-table.js";
import { card, columns, filters, heading, link, meter, pagedTable, search, stat, stats, table } from "../lib/widgets.js";

const ROLE_COLUMNS = [
  ["Role", (role) => h("span", { style: { paddingLeft: `${16 * (role.role.split("/").length - 1)}px` } },
    link(role.role, "role", { role: role.role }))],
  ["Weight", (role) => format.number(role.weight_milli / 1000), "number"],
  ["Dominant share", (role) => meter(role.dominant_share_millionths, 1e6, shareText(role))],
  ["Allocated", (role) => format.resources(role.allocated)],
  ["Guarantee", (role) => format.resources(role.quota?.guarantee)],
  ["Limit", (role) => format.resources(role.quota?.limit)],
  ["Limit used", (role) => limitMeter(role.quota)],
  ["Waiting tasks", (role) => role.wanted_tasks?.toLocaleString("en-US"), "number"],
];

export async function rolesPage({ search: text, offset }) {
  const page = await get("roles", { search: text, offset });
  return [
    heading("Roles", { about: "A role's amounts include those of its sub-roles. The role with the lowest share per weight is served first." }),
    filters(search("Role name")),
    card(format.count(page.total, "role"), pagedTable(ROLE_COLUMNS, page, "No role matches.")),
  ];
}

export async function rolePage({ role: name, before }) {
  const [role, tasks, findings] = await Promise.all([
    get("role", { role: name }), get("tasks", { role: name, before }), loadFindings({ role: name }),
  ]);
  return [
    heading(`Role ${role.role}`),
    stats(
      stat("Dominant share", format.percent(role.dominant_share_millionths / 1e6), role.dominant_resource && format.resourceName(role.dominant_resource)),
      stat("Weight", format.number(role.weight_milli / 1000)),
      ["cpus_milli", "mem_bytes"].map((key) => stat(`${format.resourceName(key)} allocated`, format.amount(key, role.allocated[key]))),
      stat("Waiting tasks", role.wanted_tasks?.toLocaleString("en-US") ?? format.NONE, role.wanted_tasks > 0 && format.resources(role.wanted)),
    ),
    columns(card("Quota", quotaTable(role.quota)), card("Why is it waiting?", findings)),
    card("Tasks", taskTable(tasks)),
  ];
}

function shareText(role) {
  return `${format.percent(role.dominant_share_millionths / 1e6)} ${format.resourceName(role.dominant_resource)}`;
}

// Shows the resource that is closest to its limit.
function limitMeter(quota) {
  const keys = format.scalarKeys(quota?.limit ?? {});
  if (!keys.length) return null;
  const part = (key) => (quota.limit[key] ? (quota.used[key] ?? 0) / quota.limit[key] : 1);
  const key = keys.reduce((best, each) => (part(each) > part(best) ? each : best));
  return meter(part(key), 1, `${format.percent(part(key))} ${format.resourceName(key)}`);
}

function quotaTable(quota) {
  const bound = (part) => (key) => (key in quota[part] ? format.amount(key, quota[part][key]) : null);
  const used = (key) => meter(quota.used[key] ?? 0, quota.limit[key] ?? quota.guarantee[key],
    format.amount(key, quota.used[key]), { mark: key in quota.limit ? quota.guarantee[key] : 0 });
  return table(
    [["Resource", format.resourceName], ["Used", used], ["Guarantee", bound("guarantee"), "number"], ["Limit", bound("limit"), "number"]],
    format.scalarKeys({ ...quota?.guarantee, ...quota?.limit }),
    "The role has no quota.",
  );
}
