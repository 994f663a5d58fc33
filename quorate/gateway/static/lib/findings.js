// Shows the master's explanation of why a task, framework or role waits.

import { get } from "./api.js";
import { h } from "./dom.js";
import { count, relative, sentence } from "./format.js";
import { isPast } from "./router.js";
import { empty } from "./widgets.js";

let requested = null; // The latest explanation that the user has asked for.

/** Returns the findings as an element. A failure is shown in their place. */
export async function loadFindings(query) {
  if (isPast()) return empty("Only the present can be explained, because offers are not in the log.");
  try {
    const { findings } = await get("explain", query);
    return findings ? list(findings) : onRequest(query);
  } catch (error) {
    return empty(sentence(error.message));
  }
}

// In a large cluster, an explanation is too costly for the leader to repeat at each refresh.
function onRequest(query) {
  const key = JSON.stringify(query);
  const onclick = async () => {
    const render = await get("explain", { ...query, run: "yes" }).then(
      ({ findings }) => () => list(findings),
      (error) => () => empty(sentence(error.message)),
    );
    requested = { key, render, ms: Date.now() };
    dispatchEvent(new Event("refresh"));
  };
  const isKnown = requested?.key === key;
  return [
    isKnown && requested.render(),
    h("p", { class: "padded muted", "data-key": "explain" },
      h("button", { onclick }, isKnown ? "Explain again" : "Explain"), isKnown && ` Explained ${relative(requested.ms)}.`),
  ];
}

function list(findings) {
  if (!findings.length) return empty("The master reports no obstacle.");
  return h("ul", { class: "findings padded" }, findings.map((each) => h("li", {}, describe(each))));
}

function describe({ reason, text, count: total, examples }) {
  const listed = examples.join(", ") + (total > examples.length ? ", …" : "");
  if (!examples.length) return text;
  if (reason === "TURN" || reason === "RANK") return `${text}; ahead of it: ${listed}`;
  if (reason === "FRAMEWORKS" || !total) return `${text}: ${listed}`;
  return `${count(total, "agent")} ${text} (${listed})`;
}
