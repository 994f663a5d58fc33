"""Schedulers that two teams share on a secured cluster."""

import asyncio
import ssl

import httpx

from protocol.credentials import load_credentials
from protocol.messages.operator import ListFrameworks
from quorate.cli.client import fetch_list
from quorate.cli.commands.frameworks.client import SchedulerClient
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.cli.dev.processes import free_ports
from schedulers.sdk.http.endpoint import Endpoint
from tests.support.clusters import wait_for
from tests.support.secure_cluster import add_user


class Teams:
    """`web-team` and `data-team` develop in their own roles, and `auditor` views everything."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.users = {
            "web-team": add_user(cluster, "web-team", "developer", "web", ["www-data"]),
            "data-team": add_user(cluster, "data-team", "developer", "data"),
            "auditor": add_user(cluster, "auditor", "viewer"),
            "operator": cluster.embedded.target,
        }
        self.http = httpx.Client(trust_env=False, timeout=60)
        self.addresses = {}

    def serve(self, group, name, *flags):
        """Start a replica, and return its address."""
        address = f"127.0.0.1:{free_ports(1)[0]}"
        identity = ("--name", name, "--principal", "scheduler", "--role", "web", "--role", "data")
        self.cluster.start(group, "serve", "--listen", address, "--lease", "30", *identity, *flags)
        self.addresses.setdefault(name, address)
        return address

    def endpoint(self, name):
        """Return the endpoint that a scheduler publishes, once it has done so."""

        def look():
            views = asyncio.run(fetch_list(self.cluster.embedded.target, ListFrameworks()))
            return next((Endpoint.of_labels(v.labels) for v in views if v.name == name), None)

        return wait_for(look, f"the scheduler {name}")

    def login(self, user):
        return user, load_credentials(self.users[user].credentials).secret_of(user)

    def send(self, user, method, path, body=None):
        """Send a request as a client of Marathon or Chronos does."""
        name = "services" if path.startswith(("/v2", "/metrics")) else "cron"
        url = f"http://{self.addresses[name]}{path}"
        return self.http.request(method, url, json=body, auth=self.login(user))

    def call(self, user, method, path, body=None):
        response = self.send(user, method, path, body)
        assert response.is_success, response.text
        return response.json() if response.content else None

    def refusal(self, user, method, path, body=None):
        response = self.send(user, method, path, body)
        assert response.status_code == 403, response.text
        return response.json()["message"]

    def client(self, credentials, name="services", url=""):
        """Return the command line's client."""
        masters = ",".join(self.cluster.embedded.addresses)
        return SchedulerClient(SchedulerTarget("service", name, url, masters, str(credentials)))


def trusting(pem):
    return httpx.Client(verify=ssl.create_default_context(cadata=pem), trust_env=False, timeout=60)
