// Scheduled jobs with their dependency graph, and one job with the history of its runs.

import { action } from "../lib/actions.js";
import { get } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { conditionOf, jobGraph } from "../lib/job-graph.js";
import { isPast } from "../lib/router.js";
import { pastPage, schedulerPage } from "../lib/schedulers.js";
import { taskLink } from "../lib/task-table.js";
import { badge, card, fields, filters, heading, link, meter, pagedTable, search, stat, stats, time, toneOf } from "../lib/widgets.js";

export function jobsPage(query) {
  return schedulerPage("cron", query, async (scheduler) => {
    const { jobs, graph, is_graph_cut: isCut } = await get("jobs", { scheduler, search: query.search, offset: query.offset });
    return [
      filters(search("Job name")),
      graph.length > 0 && card("Dependencies", jobGraph(scheduler, graph),
        isCut && h("span", { class: "muted" }, `Only ${graph.length} jobs are drawn; search to see others.`)),
      card(format.count(jobs.total, "job"), pagedTable([
        ["Job", (job) => link(job.name, "job", { scheduler, name: job.name })],
        ["State", (job) => badge(conditionOf(job))],
        ["Trigger", (job) => (job.schedule ? h("code", {}, job.schedule) : ["After ", jobLinks(scheduler, job.parents)])],
        ["Next run", (job) => time(job.nextRun)],
        ["Succeeded", (job) => format.number(job.successCount), "number"],
        ["Failed", (job) => format.number(job.errorCount), "number"],
        ["Missed", (job) => format.number(job.missedCount), "number"],
      ], jobs, "No job matches. “quorate cron apply FILE” adds one.")),
    ];
  });
}

export async function jobPage({ scheduler, name, offset }) {
  if (isPast()) return [heading(name), await pastPage("Job", scheduler, { name })];
  const job = await get("job", { scheduler, name, offset });
  const longest = Math.max(0, ...job.runs.items.map((run) => run.durationSeconds ?? 0));
  const duration = ({ durationSeconds: seconds, state }) =>
    (seconds === null ? null : meter(seconds, longest, format.duration(seconds), { tone: toneOf(state) }));
  return [
    heading(job.name, { badges: badge(conditionOf(job)), actions: actions(job, { scheduler, name }) }),
    stats(
      stat("Succeeded", format.number(job.successCount)),
      stat("Failed", format.number(job.errorCount)),
      stat("Missed", format.number(job.missedCount)),
      stat("Median duration", job.runTimes.count ? format.duration(job.runTimes.median) : format.NONE),
      stat("Next run", time(job.nextRun)),
    ),
    card("Details", fields({
      Schedule: job.schedule && [h("code", {}, job.schedule), ` ${job.scheduleTimeZone ?? ""}`],
      Command: job.command && h("code", {}, job.command),
      Role: job.role && link(job.role, "role", { role: job.role }),
      "Runs after": jobLinks(scheduler, job.parents),
      "Waits for": jobLinks(scheduler, job.waitingFor),
      "Runs before": jobLinks(scheduler, job.children),
    })),
    card("History", pagedTable([
      ["Run", (run) => String(run.number)],
      ["State", (run) => badge(run.state)],
      ["Trigger", (run) => run.trigger],
      ["Started", (run) => time(run.started)],
      ["Duration", duration],
      ["Retries", (run) => String(run.retries), "number"],
      ["Task", (run) => (run.taskId ? taskLink(scheduler, run.taskId) : null)],
      ["Message", (run) => run.message || null, "wrap"],
    ], job.runs, "The job has not run yet.")),
  ];
}

function jobLinks(scheduler, names) {
  return names.length > 0 && names.map((name, index) => [index > 0 && ", ", link(name, "job", { scheduler, name })]);
}

function actions(job, body) {
  return [
    job.may_run && action("Run now", {
      title: `Run ${job.name} now?`, about: "A run starts outside the job's schedule.", route: "job/run", body,
    }),
    job.may_kill && job.state !== "idle" && action("Kill", {
      title: `Kill the runs of ${job.name}?`, about: "All active runs stop and are not retried.", route: "job/kill", body, isDangerous: true,
    }),
  ];
}
