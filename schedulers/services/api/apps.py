"""The handlers of `/v2/apps`."""

from schedulers.sdk.http import Request, Response
from schedulers.services.api.app_json import app_json, definition_json, embedded
from schedulers.services.api.permissions import Access
from schedulers.services.api.requests import (
    body,
    deploy,
    deploy_now,
    deployed,
    find_service,
    flag,
    path_id,
    requested_version,
    with_id,
)
from schedulers.services.api.selectors import parse_selector
from schedulers.services.change import Change, define, restart
from schedulers.services.definitions import ids
from schedulers.services.definitions.app import App
from schedulers.services.definitions.app_reader import read_app
from schedulers.services.definitions.decoding import Json, fields_of
from schedulers.services.definitions.group import GroupTree
from schedulers.services.effort import effort_of, require_effort
from schedulers.services.errors import Conflict, Invalid, located
from schedulers.services.records import Service
from schedulers.services.scheduler import ServicesScheduler
from schedulers.services.versions import find_version, versions_of

DETAILS = ("counts", "deployments", "tasks", "lastTaskFailure")


def list_apps(scheduler: ServicesScheduler, request: Request) -> Json:
    """List the apps that match the filters `id`, `cmd` and `label`."""
    query, embed = request.query_params, embedded(request, "counts", "deployments")
    part, command = query.get("id", "").lower(), query.get("cmd", "").lower()
    matches = parse_selector(query.get("label", ""))
    access = Access(scheduler, request)
    apps = [
        app_json(access, service, embed)
        for service in access.services()
        if (app := service.app)
        and part in service.id
        and command in (app.cmd or "").lower()
        and matches(app.labels)
    ]
    return {"apps": apps}


def get_app(scheduler: ServicesScheduler, request: Request) -> Json:
    """Return one app, or for `GROUP/*` all apps in a group."""
    app_id, access = path_id(request), Access(scheduler, request)
    if app_id.endswith("/*"):
        members = access.services(scheduler.catalog.below(ids.parent(app_id)))
        embed = embedded(request, *DETAILS)
        return {"*": [app_json(access, each, embed) for each in members if each.app]}
    service = find_service(scheduler, request, "app")
    return {"app": app_json(access, service, embedded(request, *DETAILS))}


async def create_app(scheduler: ServicesScheduler, request: Request) -> Response:
    """Create an app."""
    app = read_app(body(request))

    def make_change() -> Change:
        if app.id in scheduler.catalog.services:
            raise Conflict(f"An app or pod with id [{app.id}] already exists; use PUT to change it")
        return Change({app.id: app})

    deployment = await deploy(scheduler, request, make_change)
    service = scheduler.catalog.services[app.id]
    created = app_json(Access(scheduler, request), service, DETAILS)
    _publish(scheduler, request, "/v2/apps", service, created)
    response = deployed(deployment, 201, created)
    response.headers["location"] = f"/v2/apps{app.id}"
    return response


async def update_app(scheduler: ServicesScheduler, request: Request) -> Response:
    """Change an app, or roll it back. PUT also creates it."""
    app_id = path_id(request)
    fields = with_id(body(request), app_id)
    deployment = await deploy(
        scheduler, request, lambda: Change({app_id: _updated(scheduler, request, fields)})
    )
    service = scheduler.catalog.services[app_id]
    definition = definition_json(Access(scheduler, request), service)
    _publish(scheduler, request, f"/v2/apps{app_id}", service, definition)
    return deployed(deployment, 201 if service.created == deployment.version else 200)


async def update_apps(scheduler: ServicesScheduler, request: Request) -> Response:
    """Change a list of apps in one deployment. PUT also creates them."""
    documents = body(request)
    if not isinstance(documents, list):
        raise Invalid("/", "expected a JSON array of apps")

    def make_change() -> Change:
        tree = GroupTree()
        tree.expect(services=len(documents))
        # A partial update reads the whole stored definition again, even if it changes nothing.
        named = (ids.absolute(str(each.get("id"))) for each in documents if isinstance(each, dict))
        stored = filter(None, map(scheduler.catalog.services.get, named))
        require_effort(sum(effort_of(each.definition) for each in stored))
        for index, document in enumerate(documents):
            with located(f"/({index})"):
                app = _updated(scheduler, request, fields_of(document))
            tree.add_service(app, f"/({index})")
        return define(scheduler.catalog, tree)

    return deployed(await deploy(scheduler, request, make_change))


def delete_app(scheduler: ServicesScheduler, request: Request) -> Response:
    """Stop an app's tasks, and delete the app and its volumes."""
    change = Change({find_service(scheduler, request, "app").id: None})
    return deployed(deploy_now(scheduler, request, change))


async def restart_app(scheduler: ServicesScheduler, request: Request) -> Response:
    """Replace all tasks of an app in a rolling update."""

    def make_change() -> Change:
        return restart(find_service(scheduler, request, "app"))

    return deployed(await deploy(scheduler, request, make_change))


def list_versions(scheduler: ServicesScheduler, request: Request) -> Json:
    """List an app's versions, newest first."""
    service = find_service(scheduler, request, "app")
    return {"versions": [each.version for each in versions_of(scheduler.catalog, service.id)]}


def get_version(scheduler: ServicesScheduler, request: Request) -> Json:
    """Return one version of an app."""
    service = find_service(scheduler, request, "app")
    return definition_json(
        Access(scheduler, request),
        find_version(scheduler.catalog, service.id, request.path_params["version"]),
    )


def _publish(
    scheduler: ServicesScheduler, request: Request, uri: str, service: Service, definition: Json
) -> None:
    fields = {"clientIp": request.client.host if request.client else "", "uri": uri}
    roles = [scheduler.catalog.role_of(service)]
    # The definition has the values of the environment, so `view` is not enough to receive it.
    scheduler.events.publish("api_post_event", fields | {"appDefinition": definition}, roles, "run")


def _updated(scheduler: ServicesScheduler, request: Request, fields: Json) -> App:
    app_id, version = ids.absolute(str(fields.get("id", ""))), requested_version(fields)
    if version is not None or request.method == "PATCH":
        find_service(scheduler, request, "app", app_id)
    if version is not None:
        app = find_version(scheduler.catalog, app_id, version).app
        assert app is not None
        return app
    service = scheduler.catalog.services.get(app_id)
    if service is not None:
        Access(scheduler, request).require("run", service)
    is_partial = request.method == "PATCH" or flag(request, "partialUpdate", default=True)
    return read_app(fields, current=service.app if service and is_partial else None)
