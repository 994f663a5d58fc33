// Buttons that change the cluster after a confirmation.

import { post } from "./api.js";
import { h, update } from "./dom.js";
import { sentence } from "./format.js";
import { isPast } from "./router.js";
import { notice } from "./widgets.js";

const TOAST_MS = 6000;
const REFRESH_DELAYS_MS = [200, 1000]; // The effects of a change take a moment to reach the gateway.

/**
 * Returns a button that opens a dialog, or nothing while the console shows the past.
 * `inputs` are the attributes of further fields, each with a `label`. Their values join `body`.
 */
export function action(label, { title, about, route, body, inputs = [], isDangerous = false }) {
  if (isPast()) return null;
  const onclick = () => openDialog(label, { title, about, route, body, inputs, isDangerous });
  return h("button", { type: "button", class: isDangerous && "danger", "data-key": label, onclick }, label);
}

export function toast(tone, text) {
  const element = notice(tone, sentence(text));
  document.getElementById("toasts").append(element);
  setTimeout(() => element.remove(), TOAST_MS);
}

function openDialog(label, { title, about, route, body, inputs, isDangerous }) {
  const failure = h("div", { hidden: true });
  const submit = h("button", { class: isDangerous ? "primary danger" : "primary" }, label);
  const onsubmit = async (event) => {
    event.preventDefault();
    submit.disabled = true;
    try {
      toast("good", (await post(route, { ...body, ...valuesOf(event.target) })).message);
      dialog.close();
      for (const delayMs of REFRESH_DELAYS_MS) setTimeout(() => dispatchEvent(new Event("refresh")), delayMs);
    } catch (error) {
      update(failure, notice("bad", sentence(error.message)));
      failure.hidden = submit.disabled = false;
    }
  };
  const dialog = h("dialog", { class: "card", "aria-label": title }, h("form", { onsubmit },
    h("h2", {}, title),
    h("p", { class: "muted" }, about),
    inputs.map(({ label: text, ...input }) => h("label", { class: `field ${input.type}` }, text, h("input", input))),
    failure,
    h("div", { class: "actions" }, h("button", { type: "button", onclick: () => dialog.close() }, "Cancel"), submit)));
  dialog.onclose = () => dialog.remove();
  document.body.append(dialog);
  dialog.showModal();
}

function valuesOf(form) {
  const read = (input) => ({ checkbox: input.checked, number: input.valueAsNumber })[input.type] ?? input.value;
  return Object.fromEntries([...form.querySelectorAll("input")].map((input) => [input.name, read(input)]));
}
