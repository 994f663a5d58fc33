// The parts around every page: the sidebar, the time control, the theme switch and the login form.

import { logIn, logOut } from "./lib/api.js";
import { h } from "./lib/dom.js";
import { dateTime, sentence } from "./lib/format.js";
import { icon } from "./lib/icons.js";
import { href, isPast, navigate, shownMs } from "./lib/router.js";
import { notice } from "./lib/widgets.js";

const THEME = "quorate.theme";
const SECTIONS = {
  overview: "Overview",
  topology: "Topology",
  agents: "Agents",
  roles: "Roles",
  frameworks: "Frameworks",
  workloads: "Workloads",
  services: "Services",
  jobs: "Jobs",
  tasks: "Tasks",
  reservations: "Reservations",
  masters: "Masters",
  capacity: "Capacity",
};

/** Returns the whole window. `key` identifies the page, whose elements are kept while it is equal. */
export function frame(session, section, key, content) {
  const skip = () => document.querySelector("main").focus();
  return h("div", { class: "frame", "data-key": "frame" },
    h("button", { class: "skip", onclick: skip }, "Skip to the content"),
    h("aside", { class: "sidebar" }, h("div", {},
      brand(`Cluster ${session.cluster}`),
      h("nav", { "aria-label": "Pages" }, Object.entries(SECTIONS).map(([name, title]) =>
        h("a", { href: href(name), "aria-current": name === section && "page" }, icon(name), title))),
      h("footer", {}, `Version ${session.version}`, h("br"), `Master ${session.master}`))),
    h("header", { class: isPast() ? "topbar past" : "topbar" },
      timeControl(session),
      h("button", { "aria-label": "Switch the theme", title: "Switch the theme", onclick: switchTheme }, icon("theme")),
      h("span", { class: "muted" }, session.principal || "No authentication"),
      session.principal && h("button", { onclick: () => logOut().finally(refresh) }, "Log out")),
    h("main", { tabindex: -1, "data-key": key },
      session.warning && notice("bad", sentence(session.warning)),
      content));
}

function brand(detail) {
  return h("div", { class: "brand" },
    h("img", { src: "static/icon.svg", alt: "", width: 32, height: 32 }),
    h("div", {}, h("strong", {}, "Quorate"), h("small", {}, detail)));
}

function timeControl({ earliest_ns: earliestNs, now_ns: nowNs }) {
  const [min, max] = [Math.ceil(earliestNs / 1e9), Math.ceil(nowNs / 1e9)];
  const inputValue = (ms) => dateTime(ms).replace(" ", "T");
  const show = (ms, isLive) => navigate({ at: isLive ? null : ms, before: null });
  const field = h("input", {
    type: "datetime-local", step: 1, "aria-label": "Time to show", value: inputValue(shownMs()),
    onchange: ({ target }) => target.value && show(new Date(target.value).getTime(), false),
  });
  return h("div", { class: "time-control", role: "group", "aria-label": "Time control" },
    h("button", { "aria-pressed": String(!isPast()), onclick: () => show(0, true) }, isPast() ? "Return to live" : "Live"),
    h("input", {
      type: "range", min, max, value: isPast() ? Math.round(shownMs() / 1000) : max,
      "aria-label": "Time", "aria-valuetext": isPast() ? dateTime(shownMs()) : "live",
      title: `The log reaches back to ${dateTime(1000 * min)}`,
      oninput: ({ target }) => { target.nextElementSibling.value = inputValue(1000 * target.value); },
      onchange: ({ target }) => show(1000 * target.value, target.value === target.max),
    }),
    field);
}

export function applyTheme() {
  document.documentElement.dataset.theme = localStorage.getItem(THEME) ?? "system";
}

function switchTheme() {
  const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  localStorage.setItem(THEME, (localStorage.getItem(THEME) ?? system) === "dark" ? "light" : "dark");
  applyTheme();
}

export function loginForm({ has_kerberos: hasKerberos }) {
  const attempt = async (form, route, body) => {
    form.querySelector(".notice")?.remove();
    await logIn(route, body).then(refresh, (error) => form.append(notice("bad", sentence(error.message))));
  };
  const onsubmit = (event) => {
    event.preventDefault();
    attempt(event.target, "login", Object.fromEntries(new FormData(event.target)));
  };
  const onclick = (event) => attempt(event.target.form, "login/kerberos", {});
  return h("form", { class: "card login", "data-key": "login", "aria-label": "Log in", onsubmit },
    brand("Log in to the console"),
    h("label", { class: "field" }, "Principal", h("input", { name: "principal", required: true, autocomplete: "username" })),
    h("label", { class: "field" }, "Secret",
      h("input", { name: "secret", type: "password", required: true, autocomplete: "current-password" })),
    h("button", { class: "primary" }, "Log in"),
    hasKerberos && h("button", { type: "button", onclick }, "Log in with Kerberos"));
}

function refresh() {
  dispatchEvent(new Event("refresh"));
}
