// The table of tasks that several pages show.

import { h } from "./dom.js";
import * as format from "./format.js";
import { current, hrefWith } from "./router.js";
import { badge, link, table, time } from "./widgets.js";

export function taskLink(framework, task) {
  return link(task, "task", { framework, task });
}

export function reasonOf(task) {
  return task.message || (task.reason === "NONE" ? null : task.reason.toLowerCase().replaceAll("_", " "));
}

const COLUMNS = [
  ["Task", (task) => taskLink(task.framework_id, task.task_id)],
  ["State", (task) => badge(task.state)],
  ["Framework", (task) => link(task.framework_name, "framework", { framework: task.framework_id })],
  ["Role", (task) => link(task.role, "role", { role: task.role })],
  ["Agent", (task) => link(task.agent_hostname || task.agent_id, "agent", { agent: task.agent_id })],
  ["Resources", (task) => format.resources(task.resources)],
  ["Launched", (task) => time(task.launched_ns)],
];

/** Returns a page of `api/tasks`, without the column `omitted`. */
export function taskTable({ items, next }, omitted) {
  const isFirst = !current().query.before;
  const step = (text, before) => h("a", { class: "button", href: hrefWith({ before }), "data-key": text }, text);
  return [
    table(COLUMNS.filter(([title]) => title !== omitted), items, "No task matches."),
    (next || !isFirst) && h("div", { class: "pager" }, "Newest first",
      h("div", { class: "actions" }, !isFirst && step("Newest", null), next && step("Older", next))),
  ];
}
