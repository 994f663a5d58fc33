// The list of tasks, and one task with its usage, its output and its files.

import { action, toast } from "../lib/actions.js";
import { download, get } from "../lib/api.js";
import { lineChart } from "../lib/charts.js";
import { h } from "../lib/dom.js";
import { loadFindings } from "../lib/findings.js";
import * as format from "../lib/format.js";
import { hrefWith, isPast } from "../lib/router.js";
import { taskLog } from "../lib/task-log.js";
import { reasonOf, taskTable } from "../lib/task-table.js";
import { badge, card, columns, empty, fields, filters, heading, link, notice, search, select, table, tabs, time } from "../lib/widgets.js";

const STATES = [["", "Active"], ["starting", "Not running yet"], ["failed", "Failed"], ["ended", "Ended"], ["all", "All"]];
const PLAIN_WORD = /^[\w./:=@%+,-]+$/;
const AGENT_WAIT_MS = 1000; // After this time, the page is shown without the agent's part.

export async function tasksPage({ search: text, state, before, framework, workload }) {
  const page = await get("tasks", { search: text, state, before, framework, workload });
  return [heading(workload ? `Tasks of ${workload}` : "Tasks"), filters(search("Task ID"), select("State", "state", STATES)), card("Tasks", taskTable(page))];
}

export async function taskPage({ framework, task: id, file = "stdout", path = "", after }) {
  const key = { framework, task: id };
  const task = await get("task", key);
  const isReadable = task.may_read && !isPast();
  const [findings, usage, files] = await Promise.all([
    loadFindings(key),
    !task.is_ended && !isPast() && fromAgent("task/usage", key, (found) => usageCharts(task, found.samples), (text) => card("Usage", text)),
    isReadable && fromAgent("task/files", { ...key, path, after }, (found) => fileTable(key, path, found)),
  ]);
  const outputs = [...new Set(["stdout", "stderr", file])].map((name) => [name, name]);
  return [
    heading(task.task_id, {
      badges: [badge(task.state), task.health && badge(task.health)],
      actions: task.may_kill && !task.is_ended && action("Kill", {
        title: `Kill ${task.task_id}?`,
        about: "The task gets its kill signal, and SIGKILL after its grace period. Its framework may start a replacement.",
        route: "task/kill",
        body: key,
        isDangerous: true,
      }),
    }),
    columns(card("Details", details(task)), card(task.state === "RUNNING" || task.is_ended ? "Status" : "Why is it waiting?", findings)),
    usage,
    isReadable && card("Output", taskLog(framework, id, file), tabs("file", outputs)),
    isReadable && card("Files", files, breadcrumbs(path)),
    !task.may_read && notice("info", `Output and files need the permission “logs” in role ${task.role}.`),
  ];
}

async function fromAgent(route, query, render, wrap = (element) => element) {
  const late = new Promise((resolve) => setTimeout(resolve, AGENT_WAIT_MS, null));
  try {
    const found = await Promise.race([get(route, query), late]);
    return found ? render(found) : wrap(empty("The agent has not responded yet."));
  } catch (error) {
    return wrap(empty(format.sentence(error.message)));
  }
}

function details(task) {
  const quoted = task.command.map((word) => (PLAIN_WORD.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`));
  const isScript = task.command.length === 3 && quoted.slice(0, 2).join(" ") === "/bin/sh -c";
  const { totals } = task;
  return fields({
    Framework: link(task.framework_name, "framework", { framework: task.framework_id }),
    Role: link(task.role, "role", { role: task.role }),
    Agent: link(task.agent_hostname || task.agent_id, "agent", { agent: task.agent_id }),
    Resources: format.resources(task.resources),
    Limits: task.limits && format.resources(task.limits),
    Addresses: task.reached_at.map((each) => each.address).join(", "),
    Command: quoted.length > 0 && h("code", {}, isScript ? task.command[2] : quoted.join(" ")),
    Labels: Object.keys(task.labels).length > 0 && format.pairs(task.labels),
    Launched: time(task.launched_ns),
    Reason: reasonOf(task),
    "Exit code": task.exit_code,
    Signal: task.signal,
    Waited: task.waited_ns > 0 && format.duration(task.waited_ns / 1e9),
    "Run time": totals && format.duration(totals.run_ns / 1e9),
    "CPU time": totals && format.duration(totals.cpu_ns / 1e9),
    "Peak memory": totals && format.bytes(totals.memory_peak_bytes),
    "OOM kills": totals?.oom_kills || null,
  });
}

function usageCharts(task, samples) {
  if (samples.length < 2) return card("Usage", empty("The agent has not taken enough samples yet."));
  const chart = (key, scale) => {
    const level = (name, amounts, color) => amounts?.[key]
      && { name, color, isDashed: true, points: samples.map((each) => [each.stamp_ns / 1e6, amounts[key] / scale]) };
    const used = { name: "Used", points: samples.map((each) => [each.stamp_ns / 1e6, each[key] === null ? null : each[key] / scale]) };
    const series = [used, level("Requested", task.resources, 5), level("Limit", task.limits, 2)].filter(Boolean);
    const title = `${format.resourceName(key)} usage`;
    return card(title, lineChart(title, series, (value) => format.amount(key, value * scale), { isBytes: key === "mem_bytes" }));
  };
  return columns(chart("cpus_milli", 1000), chart("mem_bytes", 1));
}

function fileTable(key, path, { files, is_more: isMore }) {
  const pathOf = (file) => (path ? `${path}/${file.name}` : file.name);
  const open = (file) => {
    if (file.kind === "directory") return h("a", { href: hrefWith({ path: pathOf(file), after: null }) }, `${file.name}/`);
    const onclick = () => document.querySelector("task-log").closest("section").scrollIntoView({ block: "center" });
    return file.kind === "file" ? h("a", { href: hrefWith({ file: pathOf(file) }), onclick }, file.name) : file.name;
  };
  const save = (file) => file.kind === "file" && h("button", {
    "aria-label": `Download ${file.name}`,
    onclick: () => download("task/download", { ...key, file: pathOf(file) }, file.name).catch((error) => toast("bad", error.message)),
  }, "Download");
  return [
    table([
      ["Name", open],
      ["Size", (file) => (file.kind === "file" ? format.bytes(file.size_bytes) : null), "number"],
      ["Modified", (file) => time(file.modified_ns)],
      ["", save, "number"],
    ], files, "The directory is empty."),
    isMore && h("div", { class: "pager" }, h("a", { class: "button", href: hrefWith({ after: files.at(-1).name }) }, "Next")),
  ];
}

function breadcrumbs(path) {
  const names = path.split("/").filter(Boolean);
  const step = (name, depth) => h("a", { href: hrefWith({ path: names.slice(0, depth).join("/"), after: null }) }, name);
  return h("span", {}, step("sandbox", 0), names.map((name, index) => [" / ", step(name, index + 1)]));
}
