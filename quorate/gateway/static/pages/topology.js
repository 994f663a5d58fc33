// The topology map: one cell for each agent, grouped by an attribute and colored by its load.

import { get } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { href, isPast } from "../lib/router.js";
import { empty, filters, heading, meter, notice, pager, select } from "../lib/widgets.js";

const MEASURES = [
  ["cpus-allocated", "CPU allocation"],
  ["mem-allocated", "Memory allocation"],
  ["cpus-used", "CPU usage"],
  ["mem-used", "Memory usage"],
];
const LEVELS = ["Idle", "Up to 20%", "40%", "60%", "80%", "100%"];
const LABELED_MAX = 36; // With more agents, the cells are too small for names.
const ABSENT = ["unreachable", "disconnected", "gone"];

export async function topologyPage({ by, measure = MEASURES[0][0], offset }) {
  const map = await get("topology", { by, measure, offset });
  const isUsage = measure.endsWith("-used");
  const groups = Map.groupBy(map.agents.items, (agent) => agent.group);
  return [
    heading("Topology", { about: `${format.count(map.agents.total, "agent")}. The arrow keys move between the agents of a group.` }),
    filters(
      select("Group by", "by", map.attributes.map((name) => [name, name]), map.by),
      select("Color by", "measure", MEASURES),
    ),
    legend(isUsage),
    isUsage && isPast() && notice("info", "Usage is not in the log, so it can be shown only for the present."),
    groups.size
      ? h("div", { class: "racks", "data-key": "racks" }, [...groups].map(([name, agents]) =>
        rack(name || `No ${map.by}`, agents, map.groups.find((each) => each.name === name), map.agents.total <= LABELED_MAX)))
      : empty("No agent has registered."),
    pager(map.agents),
  ];
}

function rack(title, agents, group, isLabeled) {
  const share = group.total ? format.percent(group.value / group.total) : format.NONE;
  return h("section", { class: "card rack", "data-key": title, "aria-label": title },
    h("h2", {}, title, h("span", {}, format.count(group.agents, "agent"))),
    meter(group.value, group.total, share),
    h("div", { class: isLabeled ? "cells large" : "cells", onkeydown: moveFocus },
      agents.map((agent, index) => cell(agent, index, isLabeled))));
}

function cell({ agent_id: agent, hostname, state, tasks, share }, index, isLabeled) {
  const level = share === null ? "unmeasured" : `level-${Math.min(5, Math.ceil(share * 5))}`;
  const condition = ABSENT.includes(state) ? "absent" : state !== "active" && "inactive";
  const load = share === null ? "not measured" : format.percent(share);
  const title = `${hostname}: ${load}, ${format.count(tasks, "task")}, ${state}`;
  return h("a",
    { class: `cell ${level} ${condition || ""}`, href: href("agent", { agent }), title, "aria-label": title, tabindex: index ? -1 : 0 },
    isLabeled && [h("span", {}, hostname), h("strong", {}, share === null ? format.NONE : load)]);
}

function moveFocus(event) {
  const cells = [...event.currentTarget.children];
  const perRow = cells.filter((each) => each.offsetTop === cells[0].offsetTop).length;
  const step = { ArrowLeft: -1, ArrowRight: 1, ArrowUp: -perRow, ArrowDown: perRow }[event.key];
  if (!step || event.altKey) return;
  event.preventDefault();
  cells[cells.indexOf(event.target) + step]?.focus();
}

function legend(isUsage) {
  const entry = (classes, text) => h("span", {}, h("span", { class: `cell ${classes}` }), text);
  return h("div", { class: "legend", "data-key": "legend" },
    LEVELS.map((text, level) => entry(`level-${level}`, text)),
    isUsage && entry("unmeasured", "Not measured"),
    entry("level-0 inactive", "Drained or deactivated"),
    entry("absent", "Not connected"));
}
