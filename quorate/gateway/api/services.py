"""Show and change the services of a services scheduler."""

import msgspec

from quorate.gateway.api.schedulers import ask_scheduler, path_of, permissions_in
from quorate.gateway.call import Call, Json
from schedulers.sdk.http.bodies import read_json

API = "/v2/quorate"
VERBS = ("scale", "restart", "rollback", "promote")
DEPLOYMENTS_PER_PAGE = 10


class ServiceChange(msgspec.Struct, forbid_unknown_fields=True):
    scheduler: str
    name: str
    instances: int | None = None
    force: bool = False


async def list_services(call: Call) -> Json:
    listed = await ask_scheduler(call, call.required("scheduler"), "GET", f"{API}/services")
    matches = call.searcher()
    return call.page([each for each in listed["services"] if matches(each["id"])], dict)


async def list_deployments(call: Call) -> Json:
    listed = await ask_scheduler(call, call.required("scheduler"), "GET", f"{API}/deployments")
    return call.page(listed["deployments"], dict, DEPLOYMENTS_PER_PAGE)


async def show_service(call: Call) -> Json:
    path = _service_path(call.required("name"))
    service: Json = await ask_scheduler(call, call.required("scheduler"), "GET", path)
    members = call.page(service["members"], dict)
    return service | {"members": members} | permissions_in(call, service["role"])


async def change_service(call: Call) -> Json:
    """Start the deployment that the last part of the request's path names."""
    change: ServiceChange = read_json(call.request, ServiceChange)
    verb = call.request.scope["path"].rpartition("/")[2]
    path = f"{_service_path(change.name)}/{verb}{'?force=true' * change.force}"
    body = {"instances": change.instances} if verb == "scale" else None
    await ask_scheduler(call, change.scheduler, "POST", path, body)
    return {"message": f"the deployment of {change.name} is running"}


def _service_path(name: str) -> str:
    return f"{API}/services/{path_of(name, has_slashes=True)}"
