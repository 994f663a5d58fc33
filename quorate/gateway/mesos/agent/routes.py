"""The routes of an agent's gateway, by canonical path."""

from functools import partial

from starlette.responses import PlainTextResponse, Response

from quorate.gateway.mesos.agent import daemon, files, legacy_state, operator_api, statistics
from quorate.gateway.mesos.agent.call import AgentCall
from quorate.gateway.mesos.router import Route, unsupported
from quorate.gateway.mesos.version import VERSION_INFO
from quorate.gateway.mesos.wire.codec import Message

_route = partial(Route, realm="mesos-agent")


async def _show_version(call: AgentCall) -> Message:
    return VERSION_INFO


async def _show_health(call: AgentCall) -> Response:
    return PlainTextResponse("ok\n")


async def _show_flags(call: AgentCall) -> Message:
    return {"flags": daemon.flags_of(call)}


ROUTES: dict[str, Route[AgentCall]] = {
    "/version": _route(_show_version, is_public=True),
    "/health": _route(_show_health, is_public=True),
    "/flags": _route(_show_flags),
    "/state": _route(legacy_state.show_state),
    "/containers": _route(statistics.show_containers),
    "/monitor/statistics": _route(statistics.show_statistics),
    "/metrics/snapshot": _route(statistics.take_snapshot),
    "/files/browse": _route(files.browse),
    "/files/debug": _route(files.list_sandboxes),
    "/files/read": _route(files.read),
    "/files/download": _route(files.download),
    "/api/v1": _route(operator_api.handle, ("POST",), has_subpaths=True, streams_body=True),
    "/api/v1/executor": unsupported(
        "/api/v1/executor at this address", "an executor uses the address in $MESOS_AGENT_ENDPOINT"
    ),
    "/api/v1/resource_provider": unsupported(
        "/api/v1/resource_provider", operator_api.NO_PROVIDERS
    ),
    "/logging/toggle": unsupported(
        "/logging/toggle", operator_api.UNSUPPORTED["SET_LOGGING_LEVEL"]
    ),
}
