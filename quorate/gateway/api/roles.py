"""List roles with their shares, quotas and demand, and relay the master's explanations."""

from dataclasses import asdict

from master.core.state import State
from master.core.views.listings import view_quotas, view_roles
from protocol.messages.operator import (
    Explain,
    Explanation,
    ListRoles,
    QuotaView,
    Roles,
    RoleView,
)
from quorate.cli.output.json_views import plain_quota, plain_role
from quorate.gateway.call import Call, Json, unless_slow
from schedulers.sdk.http.errors import HttpError

EXPLAINED_AGENTS_MAX = 200


def visible_roles(call: Call, state: State) -> list[RoleView]:
    views = view_roles(state, excludes=frozenset(call.gateway.config.fairness_excludes))
    return [view for view in views if call.rights.sees(view.role)]


async def list_roles(call: Call) -> Json:
    state, matches = await call.state(), call.searcher()
    views = [view for view in visible_roles(call, state) if matches(view.role)]
    views.sort(key=lambda view: view.role.split("/"))
    quotas = {quota.role: quota for quota in view_quotas(state)}
    page = call.page(views, lambda view: _role_json(view, quotas.get(view.role)))
    await _add_demand(call, page["items"])
    return page


async def show_role(call: Call) -> Json:
    name = call.required("role")
    call.require("view", name)
    state = await call.state()
    view = next((view for view in visible_roles(call, state) if view.role == name), None)
    if view is None:
        raise HttpError(404, f"role {name} has no frameworks, resources or settings at this time")
    role = _role_json(view, next((each for each in view_quotas(state) if each.role == name), None))
    await _add_demand(call, [role])
    return role


async def explain(call: Call) -> Json:
    """Return the leader's findings about a task, a framework or a role.

    For the last two the leader examines every agent, so a large cluster needs the parameter `run`.
    """
    is_large = len(call.gateway.mirror.state.agents) > EXPLAINED_AGENTS_MAX
    if is_large and not call.text("task") and not call.text("run"):
        return {"findings": None}
    request = Explain(
        framework_id=call.text("framework"), role=call.text("role"), task_id=call.text("task")
    )
    if not await call.gateway.has_leader():
        raise HttpError(503, "only the leader can explain, and the masters have none")
    return {"findings": list(map(asdict, (await call.ask_leader(request, Explanation)).findings))}


def _role_json(view: RoleView, quota: QuotaView | None) -> Json:
    unknown = {"wanted": None, "wanted_tasks": None}
    return plain_role(view) | unknown | {"quota": plain_quota(quota) if quota else None}


async def _add_demand(call: Call, roles: list[Json]) -> None:
    """Add the demand, which only the leader knows."""
    if call.moment_ns or not roles:
        return
    by_name = {role["role"]: role for role in roles}
    listed = await unless_slow(call.ask_leader(ListRoles(after=min(by_name)[:-1]), Roles))
    for view in listed.roles if listed else ():
        if view.role in by_name:
            by_name[view.role].update(
                wanted=plain_role(view)["wanted"], wanted_tasks=view.wanted_tasks
            )
