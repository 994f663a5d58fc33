// Reservations, volumes and bookings, and the agents that are or will be under maintenance.

import { get } from "../lib/api.js";
import * as format from "../lib/format.js";
import { badge, card, heading, link, meter, pagedTable, time } from "../lib/widgets.js";

const agentLink = (each) => link(each.hostname, "agent", { agent: each.agent_id });
const roleLink = (each) => link(each.role, "role", { role: each.role });
const state = (each) => badge(each.state);

// Each list has a title, a route, a text for when it is empty, and columns.
const LISTS = [
  ["Reservations", "reservations", "No resources are reserved.", [
    ["Reservation", (each) => each.reservation],
    ["Agent", agentLink],
    ["Role", roleLink],
    ["Kind", state],
    ["Reserved", (each) => format.resources(each.resources)],
    ["In use", (each) => format.resources(each.allocated)],
    ["Expires", (each) => time(each.expires_ns)],
  ]],
  ["Persistent volumes", "volumes", "No volume exists.", [
    ["Volume", (each) => each.volume],
    ["Agent", agentLink],
    ["Role", roleLink],
    ["State", state],
    ["Size", (each) => format.bytes(each.size_bytes), "number"],
    ["Used by", (each) => each.tasks.join(", ") || null],
    ["Error", (each) => each.fault, "wrap"],
  ]],
  ["Bookings", "bookings", "No reservation is scheduled.", [
    ["Booking", (each) => each.booking],
    ["Role", roleLink],
    ["State", state],
    ["Agents", (each) => format.number(each.agents), "number"],
    ["Wanted", (each) => format.resources(each.wanted)],
    ["Reserved", (each) => format.resources(each.reserved)],
    ["Begins", (each) => time(each.begin_ns)],
    ["Ends", (each) => time(each.end_ns)],
  ]],
  ["Maintenance windows", "windows", "No maintenance is scheduled.", [
    ["Window", (each) => each.name],
    ["State", (each) => badge(each.is_begun ? "draining" : "scheduled")],
    ["Agents drained", (each) => meter(each.drained, each.agents, `${each.drained} / ${each.agents}`, { tone: "info" })],
    ["Tasks left", (each) => format.number(each.tasks), "number"],
    ["Begins", (each) => time(each.start_ns)],
    ["Ends", (each) => time(each.end_ns)],
    ["Scheduled by", (each) => each.by || null],
  ]],
  ["Agents out of service", "drains", "All agents are in service.", [
    ["Agent", agentLink],
    ["State", (each) => badge(each.duty)],
    ["Tasks left", (each) => format.number(each.tasks), "number"],
    ["Began", (each) => time(each.drain?.began_ns)],
    ["Deadline", (each) => time(each.drain?.kill_ns)],
    ["Started by", (each) => each.drain?.by || null],
  ]],
];

export async function reservationsPage(query) {
  const cards = LISTS.map(async ([title, route, ifEmpty, columns]) =>
    card(title, pagedTable(columns, await get(route, { offset: query[route] }), ifEmpty, route)));
  return [heading("Reservations and maintenance"), await Promise.all(cards)];
}
