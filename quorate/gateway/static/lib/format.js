// Formats numbers, resources and times for display.

import { shownMs } from "./router.js";

export const NONE = "–";
const NUMBER_FORMATS = [0, 1, 2, 3].map((digits) => new Intl.NumberFormat("en-US", { maximumFractionDigits: digits }));
const BYTE_UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
const TIME_UNITS = [[86400, "d"], [3600, "h"], [60, "min"]];
const RESOURCE_NAMES = { cpus: "CPU", mem: "Memory", disk: "Disk", gpus: "GPU" };

export function number(value, digits = 2) {
  return NUMBER_FORMATS[digits].format(value);
}

export function count(value, noun) {
  return `${number(value)} ${noun}${value === 1 ? "" : "s"}`;
}

export function percent(fraction) {
  return `${number(100 * fraction, fraction < 0.1 ? 1 : 0)}%`;
}

export function bytes(value) {
  const power = Math.min(BYTE_UNITS.length - 1, Math.floor(Math.log2(Math.max(1, Math.abs(value))) / 10));
  return `${number(value / 1024 ** power, 1)} ${BYTE_UNITS[power]}`;
}

/** Formats an amount by its JSON key, such as `cpus_milli` or `mem_bytes`. */
export function amount(key, value = 0) {
  return key.endsWith("_bytes") ? bytes(value) : number(value / 1000, value < 1000 ? 3 : 1);
}

export function isBytes(resource) {
  return resource === "mem" || resource === "disk";
}

/** Formats an amount in bytes for memory and disk, and otherwise in cores or items. */
export function units(resource, value) {
  return isBytes(resource) ? bytes(value) : number(value, value < 1 ? 3 : 1);
}

export function resourceName(key) {
  const name = key.replace(/_(milli|bytes)$/, "");
  return Object.hasOwn(RESOURCE_NAMES, name) ? RESOURCE_NAMES[name] : name;
}

/** Returns the keys of the scalar resources, with CPU and memory first. */
export function scalarKeys(all) {
  const keys = new Set(["cpus_milli", "mem_bytes", ...Object.keys(all)]);
  return [...keys].filter((key) => typeof all[key] === "number");
}

export function resources(all) {
  const parts = scalarKeys(all ?? {}).filter((key) => key !== "ports_milli").map((key) =>
    key === "mem_bytes" ? bytes(all[key]) : `${amount(key, all[key])} ${resourceName(key)}`,
  );
  return parts.join(", ") || NONE;
}

export function duration(seconds) {
  if (seconds > 0 && seconds < 1) return `${number(1000 * seconds, 0)} ms`;
  const [size, unit] = TIME_UNITS.find(([each]) => seconds >= each) ?? [1, "s"];
  return `${number(seconds / size, seconds < 10 * size ? 1 : 0)} ${unit}`;
}

/** Describes a time, in milliseconds, relative to the moment that the console shows. */
export function relative(ms) {
  const seconds = Math.round((shownMs() - ms) / 1000);
  return seconds >= 0 ? `${duration(seconds)} ago` : `in ${duration(-seconds)}`;
}

/** Returns the local time as `2026-03-01 14:05:09`. */
export function dateTime(ms) {
  const local = new Date(ms - new Date(ms).getTimezoneOffset() * 60000);
  return local.toISOString().slice(0, 19).replace("T", " ");
}

export function pairs(object) {
  return Object.entries(object).map(([name, value]) => `${name}=${value}`).join(", ") || NONE;
}

/** Turns a message of the gateway into a sentence. An ID at its start keeps its case. */
export function sentence(text) {
  return text.replace(/^[a-z](?=[a-z]*:? )/, (first) => first.toUpperCase()) + (/[.?!]$/.test(text) ? "" : ".");
}
