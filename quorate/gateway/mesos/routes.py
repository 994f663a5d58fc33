"""The Mesos routes of a master's gateway, by canonical path."""

from protocol.messages.link import LinkRole
from quorate.gateway.call import Call
from quorate.gateway.mesos import state_api
from quorate.gateway.mesos.legacy import changes, daemon, state
from quorate.gateway.mesos.operator import api as operator_api
from quorate.gateway.mesos.operator.metrics import take_snapshot
from quorate.gateway.mesos.router import Route, unsupported
from quorate.gateway.mesos.scheduler.handler import handle_scheduler_call

UNSUPPORTED_PATHS = {
    "/logging/toggle": "restart the master with the setting log_level",
    "/registrar(1)/registry": "use /slaves",
    "/system/stats.json": "use /metrics/snapshot",
    "/help": "the manual lists the supported endpoints",
}
ROUTES: dict[str, Route[Call]] = {
    "/api/v1/scheduler": Route(
        handle_scheduler_call,
        ("POST",),
        realm="mesos-master-scheduler",
        link_role=LinkRole.FRAMEWORK,
    ),
    "/quorate/state": Route(state_api.handle, state_api.METHODS, link_role=LinkRole.FRAMEWORK),
    "/version": Route(daemon.show_version, is_public=True),
    "/health": Route(daemon.show_health, is_public=True),
    "/redirect": Route(daemon.redirect, is_public=True),
    "/api/v1": Route(operator_api.handle, ("POST",), has_subpaths=True),
    "/flags": Route(daemon.show_flags),
    "/files": Route(daemon.show_files, has_subpaths=True),
    "/metrics/snapshot": Route(take_snapshot),
    "/state": Route(state.show_state),
    "/state-summary": Route(state.show_summary),
    "/slaves": Route(state.list_agents),
    "/frameworks": Route(state.list_frameworks),
    "/tasks": Route(state.list_tasks),
    "/roles": Route(state.list_roles),
    "/quota": Route(changes.quota, ("GET", "POST", "DELETE"), has_subpaths=True),
    "/weights": Route(changes.weights, ("GET", "PUT")),
    "/teardown": Route(changes.tear_down, ("POST",)),
    "/reserve": Route(changes.with_resources("RESERVE_RESOURCES", "resources"), ("POST",)),
    "/unreserve": Route(changes.with_resources("UNRESERVE_RESOURCES", "resources"), ("POST",)),
    "/create-volumes": Route(changes.with_resources("CREATE_VOLUMES", "volumes"), ("POST",)),
    "/destroy-volumes": Route(changes.with_resources("DESTROY_VOLUMES", "volumes"), ("POST",)),
    "/maintenance/schedule": Route(changes.schedule, ("GET", "POST")),
    "/maintenance/status": Route(changes.show_maintenance_status),
    "/machine/down": Route(changes.with_machines("START_MAINTENANCE"), ("POST",)),
    "/machine/up": Route(changes.with_machines("STOP_MAINTENANCE"), ("POST",)),
    **{path: unsupported(path, reason) for path, reason in UNSUPPORTED_PATHS.items()},
}
