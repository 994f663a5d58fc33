"""The handlers of `/v2/groups`."""

from collections.abc import Collection

from schedulers.sdk.http import Request, Response
from schedulers.services.api.app_json import app_json, definition_json, embedded
from schedulers.services.api.permissions import Access
from schedulers.services.api.requests import (
    body,
    deploy,
    deploy_now,
    deployed,
    flag,
    path_id,
    requested_version,
)
from schedulers.services.change import Change, define, delete_group, scale_group
from schedulers.services.definitions import ids
from schedulers.services.definitions.decoding import Json, fields_of
from schedulers.services.definitions.group import GroupTree, read_level
from schedulers.services.errors import Conflict, Invalid, Missing
from schedulers.services.marathon_names import action_json
from schedulers.services.scheduler import ServicesScheduler
from schedulers.services.versions import canonical_version, group_at, group_versions


def get_group(scheduler: ServicesScheduler, request: Request) -> Json:
    """Return a group with its members. `embed` can limit them to groups, apps or pods."""
    embed = embedded(request) or {"groups", "apps", "pods"}
    if any(each.startswith("group.apps.") for each in request.query_params.getlist("embed")):
        embed.add("apps")
    return _group_json(Access(scheduler, request), _find(scheduler, path_id(request)), embed)


async def create_group(scheduler: ServicesScheduler, request: Request) -> Response:
    """Create a group with its members."""
    fields = _located_fields(request)

    def make_change() -> Change:
        if fields["id"] in scheduler.catalog.groups and scheduler.catalog.children(fields["id"]):
            raise Conflict(f"Group {fields['id']} is already created; use PUT to change it")
        return _defined(scheduler, fields)

    return deployed(await deploy(scheduler, request, make_change), 201)


async def update_group(scheduler: ServicesScheduler, request: Request) -> Response | Json:
    """Create, change, scale or roll back a group. `dryRun` only returns the steps."""
    version = request.path_params.get("version")
    fields = {"id": path_id(request), "version": version} if version else _located_fields(request)

    def make_change() -> Change:
        catalog, group_id = scheduler.catalog, fields["id"]
        if (version := requested_version(fields)) is not None:
            members = group_at(catalog, _find(scheduler, group_id), version)
            return Change({each: old.definition if old else None for each, old in members.items()})
        if fields.keys() == {"id", "scaleBy"}:
            return scale_group(
                catalog, _find(scheduler, group_id), read_level(fields).scale_by or 0
            )
        if request.method == "PATCH":
            _find(scheduler, group_id)
        return _defined(scheduler, fields)

    if flag(request, "dryRun"):
        steps = Access(scheduler, request).plan(make_change()).steps
        return {"steps": [{"actions": list(map(action_json, step))} for step in steps]}
    return deployed(await deploy(scheduler, request, make_change))


def remove_group(scheduler: ServicesScheduler, request: Request) -> Response:
    """Delete a group with all its members."""
    change = delete_group(scheduler.catalog, _find(scheduler, path_id(request)))
    return deployed(deploy_now(scheduler, request, change))


def list_versions(scheduler: ServicesScheduler, request: Request) -> list[str]:
    """List a group's versions, newest first."""
    return group_versions(scheduler.catalog, _find(scheduler, path_id(request)))


def get_version(scheduler: ServicesScheduler, request: Request) -> Json:
    """Return the apps and pods that a group had at one version."""
    root, version = (
        _find(scheduler, path_id(request)),
        canonical_version(request.path_params["version"]),
    )
    access = Access(scheduler, request)
    groups: dict[str, Json] = {}

    def group(group_id: str) -> Json:
        if group_id not in groups:
            stored = scheduler.catalog.groups.get(group_id)
            groups[group_id] = _empty(group_id, version, stored.dependencies if stored else ())
            if group_id != root:
                group(ids.parent(group_id))["groups"].append(groups[group_id])
        return groups[group_id]

    for member, service in sorted(group_at(scheduler.catalog, root, version).items()):
        if service is not None and access.sees(service):
            group(ids.parent(member))["apps" if service.app else "pods"].append(
                definition_json(access, service)
            )
    return group(root)


def _find(scheduler: ServicesScheduler, group_id: str) -> str:
    if group_id not in scheduler.catalog.groups:
        raise Missing(f"Group '{group_id}' does not exist")
    return group_id


def _located_fields(request: Request) -> Json:
    """Return the body with an absolute id. It may repeat the path's id, or be relative to it."""
    fields, base = fields_of(body(request)), path_id(request)
    given = read_level(fields).id
    is_repeated = not given or base in (ids.absolute(given), ids.absolute(given, ids.parent(base)))
    group_id = base if is_repeated else ids.resolve(given, base)
    if base not in (group_id, *ids.ancestors(group_id)):
        raise Invalid("/id", f"{group_id} is not inside the group {base} of the request's path")
    return fields | {"id": group_id}


def _defined(scheduler: ServicesScheduler, fields: Json) -> Change:
    tree = GroupTree()
    tree.add_group(fields)
    return define(scheduler.catalog, tree)


def _empty(group_id: str, version: str, dependencies: tuple[str, ...]) -> Json:
    return {
        "id": group_id,
        "version": version,
        "dependencies": dependencies,
        "apps": [],
        "pods": [],
        "groups": [],
    }


def _group_json(access: Access, group_id: str, embed: Collection[str]) -> Json:
    scheduler = access.scheduler
    stored = scheduler.catalog.groups[group_id]
    group = _empty(group_id, stored.version, stored.dependencies)
    for child in sorted(scheduler.catalog.children(group_id)):
        service = scheduler.catalog.services.get(child)
        if not (access.sees(service) if service else access.sees_group(child)):
            continue
        if service is None and "groups" in embed:
            group["groups"].append(_group_json(access, child, embed))
        elif service and service.app and "apps" in embed:
            group["apps"].append(app_json(access, service, embed))
        elif service and service.pod and "pods" in embed:
            group["pods"].append(definition_json(access, service))
    return group
