// The list of agents, and one agent with its tasks and its drain actions.

import { action } from "../lib/actions.js";
import { get } from "../lib/api.js";
import * as format from "../lib/format.js";
import { taskTable } from "../lib/task-table.js";
import { allocationStats, badge, card, fields, filters, heading, link, notice, pagedTable, resourceMeter, search, select, stat, stats, time } from "../lib/widgets.js";

const STATES = ["active", "deactivated", "draining", "drained", "disconnected", "unreachable"];

export const AGENT_COLUMNS = [
  ["Agent", (agent) => link(agent.hostname, "agent", { agent: agent.agent_id })],
  ["State", (agent) => badge(agent.state)],
  ["CPU", (agent) => resourceMeter("cpus_milli", agent.allocated, agent.total)],
  ["Memory", (agent) => resourceMeter("mem_bytes", agent.allocated, agent.total)],
  ["Tasks", (agent) => format.number(agent.tasks), "number"],
  ["Attributes", (agent) => format.pairs(agent.attributes)],
];

export async function agentsPage({ search: text, state, offset }) {
  const page = await get("agents", { search: text, state, offset });
  return [
    heading("Agents"),
    filters(search("Host name or attribute"), select("State", "state", [["", "All"], ...STATES.map((each) => [each, each])])),
    card(format.count(page.total, "agent"), pagedTable(AGENT_COLUMNS, page, "No agent matches.")),
  ];
}

export async function agentPage({ agent: id, before }) {
  const [agent, tasks] = await Promise.all([get("agent", { agent: id }), get("tasks", { agent: id, before })]);
  const { drain } = agent;
  return [
    heading(agent.hostname, { badges: badge(agent.state), actions: agent.may_drain && actions(agent) }),
    drain && notice("warning", `The drain was started by ${drain.by || "an operator"} ${format.relative(drain.began_ns / 1e6)}.`
      + (agent.tasks ? ` Its deadline for the remaining tasks is ${format.dateTime(drain.kill_ns / 1e6)}.` : "")),
    stats(allocationStats(agent.allocated, agent.total), stat("Active tasks", format.number(agent.tasks))),
    card("Details", fields({
      ID: agent.agent_id,
      Address: agent.address,
      Attributes: format.pairs(agent.attributes),
      Ports: agent.total.ports?.map((range) => range.join("–")).join(", "),
      Isolation: agent.isolation.join(", "),
      Version: agent.version,
      Registered: time(agent.registered_ns),
    })),
    card("Tasks", taskTable(tasks, "Agent")),
  ];
}

function actions({ agent_id: agent, hostname, duty }) {
  return [
    duty !== "active" && action("Activate", {
      title: `Activate ${hostname}?`,
      about: "A drain or deactivation ends, and the agent's resources are offered again.",
      route: "agent/activate",
      body: { agent },
    }),
    ["active", "deactivated"].includes(duty) && action("Drain", {
      title: `Drain ${hostname}?`,
      about: "The agent gets no new tasks. Frameworks are asked to move its tasks, and the tasks that remain at the deadline are killed.",
      route: "agent/drain",
      body: { agent },
      inputs: [
        { label: "Deadline, such as 90s or 10m", name: "deadline", type: "text", value: "10m", required: true },
        { label: "Drain even if the cluster needs this capacity", name: "force", type: "checkbox" },
      ],
      isDangerous: true,
    }),
  ];
}
