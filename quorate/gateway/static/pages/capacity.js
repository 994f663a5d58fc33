// The five questions of capacity planning, each with its form and its charts.

import { get } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { sentence } from "../lib/format.js";
import { href, isPast } from "../lib/router.js";
import { card, empty, heading, notice, tabs } from "../lib/widgets.js";
import { showCost, showForecasts, showSizes } from "./capacity-history.js";
import { showFit, showSimulation } from "./capacity-what-if.js";

const POLL_MS = 500;
const days = (value) => ({ label: "Days of history", name: "days", type: "number", min: 1, max: 365, value });
const WITHOUT = { label: "Without agents", name: "without", placeholder: "rack=r1" };
const ADDED = { label: "With more agents", name: "add_agents", placeholder: "2xcpus:8;mem:8GiB" };

const QUESTIONS = new Map([
  ["forecast", { title: "Forecast", about: "When does the cluster run out of resources?", show: showForecasts, inputs: [days(90)] }],
  ["size", { title: "Sizes", about: "How much should each instance of a service request?", show: showSizes, inputs: [days(14)] }],
  ["cost", {
    title: "Cost",
    about: "How much of the cluster's bill does each role cause?",
    show: showCost,
    inputs: [days(30), { label: "Bill for the period", name: "bill", type: "number", min: 0.01, step: "any", value: 100 }],
  }],
  ["fit", {
    title: "Fit",
    about: "How many more tasks of one shape fit?",
    show: showFit,
    isOnRequest: true,
    inputs: [
      { label: "CPU", name: "cpus", value: "1", required: true },
      { label: "Memory", name: "mem", value: "1GiB", required: true },
      { label: "Role", name: "role", value: "default" },
      WITHOUT,
      ADDED,
    ],
  }],
  ["simulate", {
    title: "Simulation",
    about: "How would the recorded workload have run with other agents, quotas or weights?",
    show: showSimulation,
    isOnRequest: true,
    inputs: [
      days(7),
      WITHOUT,
      ADDED,
      { label: "Guarantees", name: "guarantees", placeholder: "web=cpus:8" },
      { label: "Limits", name: "limits", placeholder: "batch=cpus:32" },
      { label: "Weights", name: "weights", placeholder: "batch=2" },
    ],
  }],
]);

export async function capacityPage(query) {
  const name = QUESTIONS.has(query.question) ? query.question : "forecast";
  const question = QUESTIONS.get(name);
  const values = Object.fromEntries(question.inputs.map((input) => [input.name, query[input.name] ?? input.value]));
  return [
    heading("Capacity", { about: question.about }),
    tabs("question", [...QUESTIONS].map(([each, { title }]) => [each, title]), (chosen) => href("capacity", chosen)),
    form(name, question.inputs, values),
    isPast() && notice("info", "The analyses always end at the present."),
    // These two read the whole cluster or its history, so only a submitted form starts them.
    (!question.isOnRequest || query.run) && await answer(name, question, values, query),
  ];
}

async function answer(name, { title, show }, values, query) {
  try {
    const { is_pending: isPending, result } = await get(`capacity/${name}`, values);
    if (!isPending) return show(result, query);
    setTimeout(() => dispatchEvent(new Event("refresh")), POLL_MS);
    return card(title, empty("The analysis is running…"));
  } catch (error) {
    if (error.status === undefined) throw error;
    return notice("warning", sentence(error.message));
  }
}

function form(question, inputs, values) {
  const onsubmit = (event) => {
    event.preventDefault();
    const before = location.hash;
    location.hash = href("capacity", { question, run: "yes", ...Object.fromEntries(new FormData(event.target)) });
    if (location.hash === before) dispatchEvent(new Event("refresh"));
  };
  return h("form", { class: "card padded parameters", "data-key": `form ${question}`, onsubmit },
    inputs.map(({ label, ...input }) => h("label", { class: "field" }, label, h("input", { ...input, value: values[input.name] }))),
    h("button", { class: "primary" }, "Analyze"));
}
