// Shows the page that the URL names, and refreshes it while the console shows the present.

import { applyTheme, frame, loginForm } from "./frame.js";
import { get } from "./lib/api.js";
import { update } from "./lib/dom.js";
import { dateTime, sentence } from "./lib/format.js";
import { current, isPast, shownMs } from "./lib/router.js";
import { heading, notice } from "./lib/widgets.js";
import { agentPage, agentsPage } from "./pages/agents.js";
import { capacityPage } from "./pages/capacity.js";
import { frameworkPage, frameworksPage } from "./pages/frameworks.js";
import { jobPage, jobsPage } from "./pages/jobs.js";
import { mastersPage } from "./pages/masters.js";
import { overviewPage } from "./pages/overview.js";
import { reservationsPage } from "./pages/reservations.js";
import { rolePage, rolesPage } from "./pages/roles.js";
import { servicePage, servicesPage } from "./pages/services.js";
import { taskPage, tasksPage } from "./pages/tasks.js";
import { topologyPage } from "./pages/topology.js";
import { workloadsPage } from "./pages/workloads.js";

const REFRESH_MS = 3000;

// A page is an async function from the query to its elements. Each has its entry in the sidebar.
const PAGES = new Map([
  ["overview", [overviewPage, "overview"]],
  ["topology", [topologyPage, "topology"]],
  ["agents", [agentsPage, "agents"]],
  ["agent", [agentPage, "agents"]],
  ["roles", [rolesPage, "roles"]],
  ["role", [rolePage, "roles"]],
  ["frameworks", [frameworksPage, "frameworks"]],
  ["framework", [frameworkPage, "frameworks"]],
  ["workloads", [workloadsPage, "workloads"]],
  ["services", [servicesPage, "services"]],
  ["service", [servicePage, "services"]],
  ["jobs", [jobsPage, "jobs"]],
  ["job", [jobPage, "jobs"]],
  ["tasks", [tasksPage, "tasks"]],
  ["task", [taskPage, "tasks"]],
  ["reservations", [reservationsPage, "reservations"]],
  ["masters", [mastersPage, "masters"]],
  ["capacity", [capacityPage, "capacity"]],
]);

const app = document.getElementById("app");
let loads = 0; // Only the latest load may show its result.
let timer;
let session = null;
let shownPage = null;

async function load() {
  const number = ++loads;
  const { page, query } = current();
  const [render, section] = PAGES.get(page) ?? [missingPage];
  clearTimeout(timer);
  // The first load waits for the session, so that a page is not requested before the login.
  const asking = get("session");
  const rendering = session ? render(query) : asking.then(() => render(query));
  const [asked, rendered] = await Promise.allSettled([asking, rendering]);
  if (number !== loads) return;
  if (asked.reason?.status === 401) {
    showLogin(asked.reason.body);
    return;
  }
  session = asked.value ?? session;
  const content = rendered.value ?? failure(rendered.reason);
  if (session) showPage(page, section, content);
  else update(app, content);
  // The capacity page runs analyses, so it is loaded only on request.
  if (!isPast() && page !== "capacity") timer = setTimeout(refreshIfVisible, REFRESH_MS);
}

function showLogin(methods) {
  session = shownPage = null;
  document.title = "Log in · Quorate";
  update(app, loginForm(methods));
  app.querySelector("input").focus();
}

function showPage(page, section, content) {
  const hadFocus = app.querySelector("main")?.contains(document.activeElement);
  const past = isPast() && notice("warning", `This is the cluster as it was at ${dateTime(shownMs())}. Actions are disabled.`);
  update(app, frame(session, section, page, [past, content]));
  document.title = `${app.querySelector("h1").textContent} · Quorate`;
  if (shownPage && page !== shownPage) scrollTo(0, 0);
  if (hadFocus && document.activeElement === document.body) app.querySelector("main").focus({ preventScroll: true });
  shownPage = page;
}

function failure(error) {
  if (error.status === undefined) console.error(error);
  const title = { 403: "Not permitted", 404: "Not found", 410: "No longer retained" }[error.status];
  return [heading(title ?? "This page cannot be shown"), notice("bad", sentence(error.message))];
}

async function missingPage() {
  return [heading("Not found"), notice("bad", "The console has no such page.")];
}

function refreshIfVisible() {
  if (document.hidden) timer = setTimeout(refreshIfVisible, REFRESH_MS);
  else load();
}

addEventListener("hashchange", () => {
  app.querySelector("main")?.setAttribute("aria-busy", "true");
  load();
});
addEventListener("refresh", load);
addEventListener("keydown", (event) => {
  const field = app.querySelector("input[type=search]");
  if (event.key === "/" && field && !event.target.matches("input, select")) {
    event.preventDefault();
    field.focus();
  }
});
applyTheme();
load();
