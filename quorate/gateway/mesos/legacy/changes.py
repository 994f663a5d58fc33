"""The legacy endpoints that change something. Each is another spelling of a v1 call."""

from collections.abc import Awaitable, Callable
from typing import Any
from urllib.parse import parse_qsl

from starlette.responses import Response

from quorate.gateway.call import Call, Json
from quorate.gateway.mesos.operator import api, maintenance, roles
from quorate.gateway.mesos.operator.listing import Listing
from quorate.gateway.mesos.translation.values import write_id
from quorate.gateway.mesos.wire import codec
from schedulers.sdk.http.bodies import read_json
from schedulers.sdk.http.errors import HttpError

FORM_FIELDS_MAX = 16

Handler = Callable[[Call], Awaitable[Any]]


async def quota(call: Call) -> Any:
    """Serve `GET /quota`, `POST /quota` and `DELETE /quota/ROLE`."""
    role = call.request.state.path.removeprefix("/quota").removeprefix("/")
    if call.request.method == "DELETE":
        if not role:
            raise HttpError(400, "the path needs a role, as in /quota/ROLE")
        return await _change(call, "REMOVE_QUOTA", {"role": role})
    if call.request.method == "POST":
        return await _change(call, "SET_QUOTA", {"quota_request": read_json(call.request)})
    return roles.get_quota(await Listing.current(call, has_offers=False))["status"]


async def weights(call: Call) -> Any:
    if call.request.method == "PUT":
        return await _change(call, "UPDATE_WEIGHTS", {"weight_infos": read_json(call.request)})
    listing = await Listing.current(call, has_offers=False)
    return roles.get_weights(listing).get("weight_infos", [])


async def schedule(call: Call) -> Any:
    if call.request.method == "POST":
        arguments: Json = {"schedule": read_json(call.request)}
        return await _change(call, "UPDATE_MAINTENANCE_SCHEDULE", arguments)
    return maintenance.show_schedule((await Listing.current(call, has_offers=False)).state)


async def show_maintenance_status(call: Call) -> Json:
    return maintenance.show_status((await Listing.current(call, has_offers=False)).state)


async def tear_down(call: Call) -> Response:
    framework_id = write_id(_read_form(call, "frameworkId"))
    return await _change(call, "TEARDOWN", {"framework_id": framework_id})


def with_machines(kind: str) -> Handler:
    """Return a handler whose body is a JSON list of machines."""
    return lambda call: _change(call, kind, {"machines": read_json(call.request)})


def with_resources(kind: str, field: str) -> Handler:
    """Return a handler whose body is a form with `slaveId` and a JSON list in `field`."""

    async def handle(call: Call) -> Response:
        agent_id = write_id(_read_form(call, "slaveId"))
        call.request.state.body = _read_form(call, field).encode()
        return await _change(call, kind, {"agent_id": agent_id, field: read_json(call.request)})

    return handle


async def _change(call: Call, kind: str, arguments: Json) -> Response:
    name = kind.lower()
    return await api.change(call, kind, codec.from_json({name: arguments}, "master.Call")[name])


def _read_form(call: Call, field: str) -> str:
    try:
        body: str = call.request.state.body.decode()
        form = dict(parse_qsl(body.strip(), max_num_fields=FORM_FIELDS_MAX))
    except ValueError as error:
        raise HttpError(400, f"the body is not a valid form: {error}") from None
    if field not in form:
        raise HttpError(400, f"the form in the request's body needs the field {field}")
    return form[field]
