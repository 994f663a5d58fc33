// The building blocks that pages share.

import { h } from "./dom.js";
import * as format from "./format.js";
import { current, href, hrefWith, navigate } from "./router.js";

const TONES = {
  good: "running active connected reachable leader succeeded success finished ready healthy open done voter",
  info: "staging starting deploying updating queued pending announced dynamic follower scheduled",
  warning: "killing draining drained deactivated disconnected degraded canary paused waiting stopping "
    + "retrying ending candidate learner missed skipped suspended",
  bad: "failed failing stalled failure error unreachable gone dropped unhealthy",
};

export function toneOf(state) {
  return Object.keys(TONES).find((tone) => TONES[tone].split(" ").includes(state)) ?? "";
}

export function badge(state) {
  const text = state.toLowerCase().replaceAll("_", " ");
  return h("span", { class: `badge ${toneOf(text)}` }, text);
}

export function link(text, page, query) {
  return h("a", { href: href(page, query) }, text);
}

export function heading(title, { badges, about, actions } = {}) {
  return h("div", { class: "heading", "data-key": "heading" },
    h("h1", {}, title), badges, h("div", { class: "actions" }, actions), about && h("p", {}, about));
}

export function card(title, content, actions) {
  return h("section", { class: "card", "data-key": title, "aria-label": title },
    h("header", {}, h("h2", {}, title), h("div", { class: "actions" }, actions)), content);
}

export function columns(...cards) {
  const key = `columns ${cards.find(Boolean).dataset.key}`;
  return h("div", { class: "columns", "data-key": key }, cards);
}

export function stats(...tiles) {
  return h("div", { class: "stats", "data-key": "stats" }, tiles);
}

export function stat(label, value, detail, target) {
  return h(target ? "a" : "div", { class: "card stat", href: target },
    h("span", {}, label), h("strong", {}, value), h("span", {}, detail));
}

export function empty(text) {
  return h("p", { class: "empty" }, text);
}

export function notice(tone, text, ...more) {
  return h("p", { class: `notice ${tone}`, role: tone === "bad" && "alert", "data-key": text }, text, more);
}

/** Returns a list of names and values. Entries without a value are left out. */
export function fields(entries) {
  const shown = Object.entries(entries).filter(([, value]) => value || value === 0);
  return h("dl", { class: "fields padded" },
    shown.map(([name, value]) => [h("dt", {}, name), h("dd", {}, value)]));
}

/** Returns a table. Each column is `[title, cell(row), class]`; the class is `number` or `wrap`. */
export function table(tableColumns, rows, ifEmpty) {
  if (!rows.length) return empty(ifEmpty);
  const tableRow = (row) => {
    const cells = tableColumns.map(([, cell, kind]) => h("td", { class: kind }, cell(row) ?? format.NONE));
    return h("tr", { "data-key": cells[0].textContent }, cells);
  };
  return h("div", { class: "scroll" }, h("table", {},
    h("thead", {}, h("tr", {}, tableColumns.map(([title, , kind]) => h("th", { scope: "col", class: kind }, title)))),
    h("tbody", {}, rows.map(tableRow))));
}

/** Returns the table of one page of a list, with links that set the query parameter `name`. */
export function pagedTable(tableColumns, page, ifEmpty, name = "offset") {
  return [table(tableColumns, page.items, ifEmpty), pager(page, name)];
}

export function pager({ items, offset, limit, total }, name = "offset") {
  if (!offset && total <= limit) return null;
  const step = (text, to) => h("a", { class: "button", href: hrefWith({ [name]: to || null }), "data-key": text }, text);
  return h("div", { class: "pager", "data-key": "pager" },
    `${format.number(Math.min(total, offset + 1))}–${format.number(Math.min(total, offset + items.length))} of ${format.number(total)}`,
    h("div", { class: "actions" },
      offset > 0 && step("Previous", Math.max(0, offset - limit)),
      offset + limit < total && step("Next", offset + limit)));
}

/** Returns a bar. `mark` is a second value to point out, and `tone` overrides the bar's color. */
export function meter(value, whole, text, { mark, tone, isWide } = {}) {
  const width = (part) => `${Math.min(100, whole ? (100 * part) / whole : 0)}%`;
  const isNearlyFull = whole > 0 && value / whole >= 0.9;
  return h("span", { class: `meter ${tone ?? (isNearlyFull ? "warning" : "")} ${isWide ? "wide" : ""}` },
    h("span", { class: "track", "aria-hidden": "true" },
      h("span", { class: "fill", style: { width: width(value) } }),
      mark > 0 && h("span", { class: "mark", style: { left: width(mark) } })),
    text);
}

export function resourceMeter(key, used, total) {
  return meter(used[key] ?? 0, total[key], `${format.amount(key, used[key])} / ${format.amount(key, total[key])}`);
}

/** Returns a tile for each scalar resource, with its allocated share. */
export function allocationStats(allocated, total) {
  return format.scalarKeys(total).map((key) => stat(
    `${format.resourceName(key)} allocated`,
    format.percent((allocated[key] ?? 0) / (total[key] || 1)),
    [meter(allocated[key] ?? 0, total[key]), `${format.amount(key, allocated[key])} of ${format.amount(key, total[key])}`],
  ));
}

/** Shows nanoseconds since the epoch, or an ISO 8601 time, as a relative time. */
export function time(value) {
  if (!value) return format.NONE;
  const ms = typeof value === "string" ? Date.parse(value) : value / 1e6;
  return Number.isNaN(ms) ? format.NONE : h("time", { title: format.dateTime(ms) }, format.relative(ms));
}

/** Returns a form whose fields are query parameters of the current page. */
export function filters(...controls) {
  const apply = (event) => {
    event.preventDefault();
    navigate({ ...Object.fromEntries(new FormData(event.currentTarget)), offset: null, before: null });
  };
  return h("form", { class: "filters", "data-key": "filters", onsubmit: apply, onchange: apply }, controls);
}

export function search(placeholder) {
  const value = current().query.search ?? "";
  return h("input", { type: "search", name: "search", placeholder, "aria-label": placeholder, value, maxlength: 200 });
}

/** Returns a selection. `options` holds pairs of a value and its text. */
export function select(label, name, options, value = current().query[name] ?? options[0][0]) {
  return h("label", {}, label, h("select", { name, value, "aria-label": label },
    options.map(([each, text]) => h("option", { value: each, selected: each === value }, text))));
}

/** Returns links that set the query parameter `name`. The first is the default. */
export function tabs(name, options, makeHref = hrefWith) {
  const chosen = current().query[name] ?? options[0][0];
  return h("nav", { class: "tabs", "aria-label": name, "data-key": name }, options.map(([value, text]) =>
    h("a", { href: makeHref({ [name]: value }), "aria-current": value === chosen && "true" }, text)));
}
