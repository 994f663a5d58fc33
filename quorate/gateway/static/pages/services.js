// Services and their deployments, and one service with its instances and actions.

import { action } from "../lib/actions.js";
import { get } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { isPast } from "../lib/router.js";
import { pastPage, schedulerPage } from "../lib/schedulers.js";
import { taskLink } from "../lib/task-table.js";
import { badge, card, filters, heading, link, meter, notice, pagedTable, search, stat, stats, time } from "../lib/widgets.js";

export function servicesPage(query) {
  return schedulerPage("services", query, async (scheduler) => {
    const [services, deployments] = await Promise.all([
      get("services", { scheduler, search: query.search, offset: query.offset }),
      get("deployments", { scheduler, offset: query.deployments }),
    ]);
    const serviceLink = (name) => link(name, "service", { scheduler, name });
    return [
      filters(search("Service ID")),
      card(format.count(services.total, "service"), pagedTable([
        ["Service", (each) => serviceLink(each.id)],
        ["State", (each) => badge(each.state)],
        ["Available", availability],
        ["Up to date", (each) => format.number(each.updated), "number"],
        ["Role", (each) => each.role && link(each.role, "role", { role: each.role })],
        ["Reason", (each) => each.reason || null, "wrap"],
      ], services, "No service matches. “quorate service apply FILE” adds one.")),
      card("Deployments", pagedTable([
        ["Deployment", (each) => h("code", { title: each.id }, each.id.slice(0, 8))],
        ["State", (each) => badge(each.state)],
        ["Services", (each) => each.services.map((name, index) => [index > 0 && ", ", serviceLink(name)])],
        ["Step", (each) => `${each.currentStep} of ${each.totalSteps}`],
        ["Started", (each) => time(each.version)],
        ["Ended", (each) => time(each.endedAt)],
        ["Reason", (each) => each.reason || null, "wrap"],
      ], deployments, "No deployment is running or retained.", "deployments")),
    ];
  });
}

export async function servicePage({ scheduler, name, offset }) {
  if (isPast()) return [heading(name), await pastPage("Service", scheduler, { name })];
  const service = await get("service", { scheduler, name, offset });
  const failure = service.lastFailure;
  const tasksOf = (member) => member.taskIds.map((id, index) => [index > 0 && ", ", taskLink(scheduler, id)]);
  return [
    heading(service.id, { badges: badge(service.state), actions: actions(service, { scheduler, name }) }),
    service.reason && notice("warning", (service.waiting ? "Why is it waiting? " : "") + format.sentence(service.reason)),
    failure && notice("bad", `The last failure was ${format.relative(Date.parse(failure.at))}: ${failure.message}`, taskLink(scheduler, failure.taskId)),
    stats(
      stat("Available", `${service.available} of ${service.instances}`, availability(service, "")),
      stat("Up to date", format.number(service.updated), ["Changed ", time(service.version)]),
      stat("Waiting", format.number(service.waiting)),
      stat("Versions", format.number(service.versions.length)),
    ),
    card("Instances", pagedTable([
      ["Task", (member) => (member.taskIds.length ? tasksOf(member) : member.name)],
      ["State", (member) => badge(member.state)],
      ["Available", (member) => (member.isAvailable ? "Yes" : "No")],
      ["Up to date", (member) => (member.isUpdated ? "Yes" : "No")],
      ["Host", (member) => member.hostname],
      ["Ports", (member) => format.pairs(member.ports)],
      ["Started", (member) => time(member.startedAt)],
    ], service.members, "The service has no instances.")),
    card("Definition", h("pre", { class: "padded definition", tabindex: 0 }, JSON.stringify(service.definition, null, 2))),
  ];
}

function availability({ available, instances }, text = `${available} / ${instances}`) {
  return meter(available, instances, text, { tone: available >= instances ? "good" : "warning" });
}

function actions(service, body) {
  const change = (label, verb, about, more) =>
    action(label, { title: `${label} ${service.id}?`, about, route: `service/${verb}`, body, ...more });
  const force = service.deploymentId ? [{ label: "Replace the running deployment", name: "force", type: "checkbox" }] : [];
  const deletion = service.deploymentId ? [{ label: "Delete the volumes of services that the deployment created", name: "delete_volumes", type: "checkbox" }] : [];
  const instances = { label: "Instances", name: "instances", type: "number", min: 0, value: service.instances, required: true };
  return service.may_run && [
    service.state === "canary" && change("Promote", "promote", "The update continues past its canaries."),
    change("Scale", "scale", "A deployment starts or stops instances until their number matches.", { inputs: [instances, ...force] }),
    service.may_kill && change("Restart", "restart", "A rolling update replaces every instance.", { inputs: force }),
    service.may_kill && service.versions.length > 1
      && change("Roll back", "rollback", "The running deployment is reversed, or else the previous configuration is deployed.", { inputs: deletion, isDangerous: true }),
  ];
}
