// Draws the dependencies between jobs from left to right.

import { h, svg } from "./dom.js";
import { href } from "./router.js";
import { toneOf } from "./widgets.js";

const [WIDTH, HEIGHT, GAP_X, GAP_Y] = [176, 46, 64, 16];
const NAME_CHARACTERS_MAX = 19;

/** Returns a job's state in one word. */
export function conditionOf(job) {
  if (job.state !== "idle") return job.state;
  return job.disabled ? "disabled" : { success: "succeeded", failure: "failed", fresh: "not run yet" }[job.status];
}

export function jobGraph(scheduler, jobs) {
  const places = layOut(jobs);
  const edges = jobs.flatMap((job) => job.parents.filter((name) => places.has(name))
    .map((name) => edge(places.get(name), places.get(job.name))));
  const extent = (axis, size) => Math.max(...[...places.values()].map((place) => place[axis])) + size + 2;
  const arrow = svg("marker", { id: "arrow", viewBox: "0 0 8 8", refX: 8, refY: 4, markerWidth: 6, markerHeight: 6, orient: "auto" },
    svg("path", { d: "M0 0L8 4L0 8z" }));
  return h("div", { class: "scroll padded" },
    svg("svg", { class: "graph", width: extent("x", WIDTH), height: extent("y", HEIGHT + GAP_Y / 2) },
      arrow, edges, jobs.map((job) => node(scheduler, job, places.get(job.name)))));
}

// Places each job one column after its last parent, and in the first free row from its parents' row.
function layOut(jobs) {
  const byName = new Map(jobs.map((job) => [job.name, job]));
  const places = new Map();
  const taken = new Set();
  let rows = 0;
  const place = (job) => {
    if (places.has(job.name)) return places.get(job.name);
    places.set(job.name, { column: 0, row: 0 }); // This ends the recursion if the input has a cycle.
    const parents = job.parents.filter((name) => byName.has(name)).map((name) => place(byName.get(name)));
    const column = Math.max(-1, ...parents.map((each) => each.column)) + 1;
    let row = parents.length ? Math.min(...parents.map((each) => each.row)) : rows;
    while (taken.has(`${column} ${row}`)) row += 1;
    taken.add(`${column} ${row}`);
    rows = Math.max(rows, row + 1);
    places.set(job.name, { column, row, x: 1 + column * (WIDTH + GAP_X), y: 1 + row * (HEIGHT + GAP_Y) });
    return places.get(job.name);
  };
  jobs.forEach(place);
  return places;
}

function edge(from, to) {
  const [x1, y1, x2, y2] = [from.x + WIDTH, from.y + HEIGHT / 2, to.x, to.y + HEIGHT / 2];
  const curve = (x, fromY, toY) => `C${x + GAP_X / 2} ${fromY} ${x + GAP_X / 2} ${toY} ${x + GAP_X} ${toY}`;
  // An edge that skips a column runs between two rows, so that no job hides it.
  const lane = from.y + HEIGHT + GAP_Y / 2;
  const route = to.column > from.column + 1
    ? `${curve(x1, y1, lane)}H${x2 - GAP_X}${curve(x2 - GAP_X, lane, y2)}`
    : curve(x1, y1, y2);
  return svg("path", { d: `M${x1} ${y1}${route}`, "marker-end": "url(#arrow)" });
}

function node(scheduler, job, { x, y }) {
  const { name } = job;
  const condition = conditionOf(job);
  return svg("a", { href: href("job", { scheduler, name }), class: toneOf(condition), "aria-label": `${name}: ${condition}` },
    svg("title", {}, name),
    svg("rect", { x, y, width: WIDTH, height: HEIGHT, rx: 7 }),
    svg("text", { x: x + 12, y: y + 20 }, name.length > NAME_CHARACTERS_MAX ? `${name.slice(0, NAME_CHARACTERS_MAX - 1)}…` : name),
    svg("text", { x: x + 12, y: y + 36 }, condition));
}
