"""The endpoints that describe the master process itself."""

from starlette.responses import PlainTextResponse, Response

from quorate.gateway.call import Call, Json
from quorate.gateway.mesos.operator import process
from quorate.gateway.mesos.version import VERSION_INFO


async def show_version(call: Call) -> Json:
    return VERSION_INFO


async def show_health(call: Call) -> Response:
    return PlainTextResponse("ok\n")


async def redirect(call: Call) -> Response:
    """Name this gateway as the leader, because every gateway reaches the leading master."""
    host = call.request.headers.get("host") or call.gateway.config.http
    return Response(status_code=307, headers={"location": f"//{host}"})


async def show_flags(call: Call) -> Json:
    call.require("view", "")
    return {"flags": process.flags_of(call)}


async def show_files(call: Call) -> Json:
    """Serve `/files/*`. The master's list of files, `/files/debug`, is empty."""
    if call.request.state.path.removesuffix(".json") != "/files/debug":
        process.refuse_path(call.required("path"))
    return {}
