"""The Mesos routes of a master's gateway, by canonical path."""

from protocol.messages.link import LinkRole
from quorate.gateway.call import Call
from quorate.gateway.mesos.legacy import daemon
from quorate.gateway.mesos.router import Route
from quorate.gateway.mesos.scheduler.handler import handle_scheduler_call

ROUTES: dict[str, Route[Call]] = {
    "/api/v1/scheduler": Route(
        handle_scheduler_call,
        ("POST",),
        realm="mesos-master-scheduler",
        link_role=LinkRole.FRAMEWORK,
    ),
    "/version": Route(daemon.show_version, is_public=True),
    "/health": Route(daemon.show_health, is_public=True),
    "/redirect": Route(daemon.redirect, is_public=True, has_subpaths=True),
}
