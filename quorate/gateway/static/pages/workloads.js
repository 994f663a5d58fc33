// The workloads of all built-in schedulers in one list.

import { get } from "../lib/api.js";
import * as format from "../lib/format.js";
import { isPast } from "../lib/router.js";
import { badge, card, filters, heading, link, notice, pagedTable, search, select } from "../lib/widgets.js";

const KINDS = {
  service: "Service",
  stateful: "Stateful set",
  cron: "Cron job",
  batch: "Batch job",
  aurora: "Aurora job",
  elastic: "Elastic cluster",
};
const PAGES = { service: "service", cron: "job" }; // The other kinds link to their scheduler's tasks.

function workloadLink({ kind, name, alias, scheduler }) {
  const text = kind === "batch" ? `${name} (${alias})` : name;
  return PAGES[kind] ? link(text, PAGES[kind], { scheduler, name }) : link(text, "tasks", { framework: scheduler });
}

const COLUMNS = [
  ["Workload", workloadLink],
  ["Kind", (each) => KINDS[each.kind] ?? each.kind],
  ["Role", (each) => link(each.role, "role", { role: each.role })],
  ["State", (each) => badge(each.state)],
  ["Running", (each) => `${format.number(each.running)} of ${format.number(each.wanted)}`, "number"],
  ["Restarts", (each) => format.number(each.restarts), "number"],
  ["Reason", (each) => each.reason],
];

export async function workloadsPage(query) {
  if (isPast()) {
    return [heading("Workloads"), notice("info", "Schedulers report only the present. The page Tasks shows the tasks of that time.")];
  }
  const { workloads, omitted, warnings } = await get("all-workloads", { kind: query.kind, search: query.search, offset: query.offset });
  return [
    heading("Workloads"),
    filters(search("Name or role"), select("Kind", "kind", [["", "All"], ...Object.entries(KINDS)])),
    warnings.map((each) => notice("bad", format.sentence(each))),
    omitted > 0 && notice("info", `The schedulers left out ${format.count(omitted, "workload")}, which the search does not cover.`),
    card(format.count(workloads.total, "workload"), pagedTable(COLUMNS, workloads, "No workload matches. “quorate apply FILE” adds one.")),
  ];
}
