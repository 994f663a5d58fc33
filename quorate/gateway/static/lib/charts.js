// Line charts and stacked bars.

import { h, svg } from "./dom.js";
import { dateTime } from "./format.js";

const COLORS = 6;
const X_TICKS = [0, 0.25, 0.5, 0.75, 1];
const PROBES = 60;
const DAY_MS = 86400000;

/**
 * Returns a chart over time. A series has a `name` and `points` of `[ms, value]`, where a value of
 * null is a gap. It may have a `band` of `[ms, low, high]`, a `color` number and `isDashed`.
 */
export function lineChart(title, series, formatValue, { isBytes = false } = {}) {
  const all = series.flatMap((each) => [...each.points, ...(each.band ?? [])]);
  const times = all.map(([ms]) => ms);
  const first = Math.min(...times);
  const span = Math.max(...times) - first || 1;
  const levels = axisLevels(Math.max(...all.map((point) => point.at(-1) ?? 0)), isBytes);
  const x = (ms) => (100 * (ms - first)) / span;
  const y = (value) => 100 - (100 * value) / levels.at(-1);
  const colored = series.map((each, index) => ({ ...each, class: `series-${(each.color ?? index) % COLORS}` }));
  const grid = levels.map((level) => [
    svg("line", { class: "grid", x1: 0, x2: "100%", y1: `${y(level)}%`, y2: `${y(level)}%` }),
    svg("text", { x: -8, y: `${y(level)}%`, dy: 4, "text-anchor": "end" }, formatValue(level)),
  ]);
  const ticks = X_TICKS.map((part) => svg("text",
    { x: `${100 * part}%`, y: "100%", dy: 18, "text-anchor": { 0: "start", 1: "end" }[part] ?? "middle" },
    tickText(first + part * span, span)));
  const probes = Array.from({ length: PROBES }, (_, index) => svg("rect",
    { class: "probe", x: `${(100 * index) / PROBES}%`, width: `${100 / PROBES}%`, height: "100%" },
    svg("title", {}, describe(series, first + (span * (index + 0.5)) / PROBES, formatValue))));
  const lines = svg("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none" },
    colored.map((each) => draw(each, x, y)));
  return h("figure", { class: "chart padded" },
    h("div", { class: "plot" }, svg("svg", { role: "img", "aria-label": title }, grid, ticks, lines, probes)),
    legend(colored.map((each) => [each.class, each.name])));
}

/** Returns one bar that is divided among `parts`, each of which is `[text, value]`. */
export function stackedBar(parts) {
  const colored = parts.map(([text, value], index) => [`series-${index % COLORS}`, text, value]);
  const whole = parts.reduce((sum, [, value]) => sum + value, 0) || 1;
  return h("figure", { class: "chart padded" },
    h("div", { class: "stack" }, colored.map(([color, title, value]) =>
      h("span", { class: color, title, style: { width: `${(100 * value) / whole}%` } }))),
    legend(colored));
}

function legend(entries) {
  return h("figcaption", { class: "legend" },
    entries.map(([color, text]) => h("span", { class: color }, h("span", { class: "swatch" }), text)));
}

function draw({ points, band, isDashed, class: color }, x, y) {
  const at = (ms, value) => `${x(ms).toFixed(2)},${y(value).toFixed(2)}`;
  const line = points.map(([ms, value], index) => {
    const isStart = (points[index - 1]?.[1] ?? null) === null;
    return value === null ? "" : (isStart ? "M" : "L") + at(ms, value);
  });
  const outline = band && [...band.map(([ms, , high]) => at(ms, high)), ...band.map(([ms, low]) => at(ms, low)).reverse()];
  return svg("g", { class: color },
    outline && svg("polygon", { class: "band", points: outline.join(" ") }),
    svg("path", { class: isDashed ? "line dashed" : "line", d: line.join("") }));
}

// Returns about five round values from 0 to at least `highest`.
function axisLevels(highest, isBytes) {
  const least = (highest || 1) / 4;
  const decade = 10 ** Math.floor(Math.log10(least));
  const step = isBytes
    ? 2 ** Math.ceil(Math.log2(least))
    : [1, 2, 2.5, 5, 10].map((each) => each * decade).find((each) => each >= least);
  return Array.from({ length: Math.ceil((4 * least) / step) + 1 }, (_, index) => index * step);
}

function tickText(ms, span) {
  if (span > 4 * DAY_MS) return dateTime(ms).slice(5, 10);
  return span > DAY_MS ? dateTime(ms).slice(5, 16) : dateTime(ms).slice(11, span > 600000 ? 16 : 19);
}

function describe(series, ms, formatValue) {
  const covering = series.filter(({ points }) => points.length && points[0][0] <= ms && ms <= points.at(-1)[0]);
  const values = covering.map(({ name, points }) => {
    const [, value] = points.reduce((best, each) => (Math.abs(each[0] - ms) < Math.abs(best[0] - ms) ? each : best));
    return `${name}: ${value === null ? "no data" : formatValue(value)}`;
  });
  return [dateTime(ms), ...values].join("\n");
}
