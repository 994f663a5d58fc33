"""The Mesos routes of a master's gateway, by canonical path."""

from quorate.gateway.call import Call
from quorate.gateway.mesos.legacy import daemon
from quorate.gateway.mesos.router import Route

ROUTES: dict[str, Route[Call]] = {
    "/version": Route(daemon.show_version, is_public=True),
    "/health": Route(daemon.show_health, is_public=True),
    "/redirect": Route(daemon.redirect, is_public=True, has_subpaths=True),
}
