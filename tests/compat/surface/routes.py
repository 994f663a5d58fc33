"""Describes the HTTP routes of the schedulers and the gateways: the methods of each path."""

import re

from quorate.gateway.api import routes as console
from quorate.gateway.mesos import routes as master
from quorate.gateway.mesos.agent import routes as agent

from ..schedulers.client import SCHEDULERS, routes_of


def describe_routes():
    routes = [
        (kind, re.sub(r"\{[^}]*\}", "{}", route.path), route.method)
        for kind in SCHEDULERS
        for route in routes_of(kind)
    ]
    for method, name in console.LOGIN_ROUTES | console.SESSION_ROUTES | console.ROUTES:
        routes.append(("master", f"/api/{name}", method))
    for daemon, module in (("master", master), ("agent", agent)):
        for path, route in module.ROUTES.items():
            routes += [(daemon, path, method) for method in route.methods]
    described = {}
    for daemon, path, method in routes:
        described.setdefault(f"{daemon} {path}", []).append(method)
    return described
