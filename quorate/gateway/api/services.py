"""Show and change the services of a services scheduler."""

import msgspec

from quorate.gateway.api.schedulers import ask_scheduler, path_of, permissions_in
from quorate.gateway.call import Call, Json
from schedulers.sdk.http.bodies import read_json
from schedulers.sdk.http.errors import HttpError

API = "/v2/quorate"
VERBS = ("scale", "restart", "rollback", "promote")
DEPLOYMENTS_PER_PAGE = 10


class ServiceChange(msgspec.Struct, forbid_unknown_fields=True):
    scheduler: str
    name: str
    instances: int | None = None
    force: bool = False
    delete_volumes: bool = False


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
    query = ["force=true"] * change.force + ["maxDeletedVolumes=0"] * (not change.delete_volumes)
    path = f"{_service_path(change.name)}/{verb}?{'&'.join(query)}".rstrip("?")
    body = {"instances": change.instances} if verb == "scale" else None
    try:
        await ask_scheduler(call, change.scheduler, "POST", path, body)
    except HttpError as error:
        refusal, is_about_volumes, _ = str(error).partition("confirm it with maxDeletedVolumes")
        if not is_about_volumes:
            raise
        raise HttpError(409, f"{refusal}allow the deletion of volumes to confirm it") from None
    return {"message": f"the deployment of {change.name} is running"}


def _service_path(name: str) -> str:
    return f"{API}/services/{path_of(name, has_slashes=True)}"
