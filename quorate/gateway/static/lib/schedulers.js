// The parts that the pages of services and jobs share: the choice of a scheduler, and the past.

import { get } from "./api.js";
import * as format from "./format.js";
import { href, isPast } from "./router.js";
import { card, empty, heading, link, notice, pagedTable, tabs } from "./widgets.js";

const NOUNS = {
  services: { page: "services", title: "Services", item: "Service", command: "service" },
  cron: { page: "jobs", title: "Jobs", item: "Job", command: "cron" },
};

/** Returns the page of the chosen scheduler of a kind. `render` gets the scheduler's framework ID. */
export async function schedulerPage(kind, query, render) {
  const { page, title, item, command } = NOUNS[kind];
  const { schedulers } = await get("schedulers", { kind });
  if (!schedulers.length) {
    return [heading(title), card(title, empty(`No scheduler is visible to you. “quorate ${command} serve” starts one.`))];
  }
  const scheduler = query.scheduler ?? schedulers[0].framework_id;
  const options = schedulers.map((each) => [each.framework_id, `${each.name} (${each.principal || each.framework_id})`]);
  const content = isPast() ? pastPage(item, scheduler, query) : render(scheduler);
  return [
    heading(title, { actions: options.length > 1 && tabs("scheduler", options, (chosen) => href(page, chosen)) }),
    await content.catch((error) => {
      if (error.status === undefined) throw error;
      return notice("bad", format.sentence(error.message));
    }),
  ];
}

/** Returns the services or jobs that had tasks at the shown time, or only the one that is named. */
export async function pastPage(item, scheduler, { offset, name }) {
  const workloads = await get("workloads", { scheduler, offset, name });
  const workloadColumns = [
    [item, (each) => link(each.name, "tasks", { framework: scheduler, workload: each.name })],
    ["Role", (each) => link(each.role, "role", { role: each.role })],
    ["Tasks", (each) => format.number(each.tasks), "number"],
    ["Allocated", (each) => format.resources(each.allocated)],
  ];
  return [
    notice("info", "Schedulers report only the present. This list is derived from the tasks that were active at that time."),
    card("Active tasks", pagedTable(workloadColumns, workloads, "No task was active at that time.")),
  ];
}
