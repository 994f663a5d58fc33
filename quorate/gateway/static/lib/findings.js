// Shows the master's explanation of why a task, framework or role waits.

import { get } from "./api.js";
import { h } from "./dom.js";
import { count, sentence } from "./format.js";
import { isPast } from "./router.js";
import { empty } from "./widgets.js";

/** Returns the findings as an element. A failure is shown in their place. */
export async function loadFindings(query) {
  if (isPast()) return empty("Only the present can be explained, because offers are not in the log.");
  try {
    const { findings } = await get("explain", query);
    if (!findings.length) return empty("The master reports no obstacle.");
    return h("ul", { class: "findings padded" }, findings.map((each) => h("li", {}, describe(each))));
  } catch (error) {
    return empty(sentence(error.message));
  }
}

function describe({ reason, text, count: total, examples }) {
  const listed = examples.join(", ") + (total > examples.length ? ", …" : "");
  if (!examples.length) return text;
  if (reason === "TURN" || reason === "RANK") return `${text}; ahead of it: ${listed}`;
  if (reason === "FRAMEWORKS" || !total) return `${text}: ${listed}`;
  return `${count(total, "agent")} ${text} (${listed})`;
}
