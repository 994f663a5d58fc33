"""A real cluster with a gateway on every master, and a small client of the v1 scheduler API."""

import asyncio
import base64
import contextlib
import http.client
import json
import socket
import threading
import time
from contextlib import contextmanager
from pathlib import Path

from protocol.support.library_logging import silence_logging
from quorate.cli.dev.cluster import EmbeddedCluster
from quorate.cli.dev.processes import free_ports
from tests.support.clusters import WAIT_S_MAX, Cluster, wait_for

SCHEDULER_PATH = "/api/v1/scheduler"
RESOURCES = "cpus:4;mem:2GiB;disk:1GiB"


class MesosCluster(Cluster):
    """`gateways` has the `host:port` of each master's gateway."""

    def __init__(self, embedded, gateways):
        super().__init__(embedded)
        self.gateways = gateways

    def gateway_pid(self, index=0):
        pid = self.embedded.masters[index].pid
        (child,) = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
        return int(child)


@contextmanager
def mesos_cluster(
    directory, masters=1, agents=1, settings=(), resources=RESOURCES, anonymous=None, **options
):
    """Yield a `MesosCluster`. Clients without credentials act as the principal `anonymous`.

    `options` are those of `EmbeddedCluster`. With `has_console`, the agents have gateways too.
    """
    silence_logging()
    if anonymous is None:  # A principal that may use both the scheduler and the operator API.
        anonymous = "operator" if options.get("is_secure") else "scheduler"
    settings = (*settings, *([f"http_anonymous={anonymous}"] if anonymous else ()))
    embedded = EmbeddedCluster(
        masters, agents, directory, settings=settings, resources=resources, **options
    )
    gateways = [f"127.0.0.1:{port}" for port in free_ports(masters)]
    for index, master in enumerate(embedded.masters):
        if embedded.console and not index:
            gateways[0] = embedded.console
        else:
            master._command += ["--http", gateways[index]]
    cluster = MesosCluster(embedded, gateways)
    try:
        asyncio.run(embedded.start())
        for address in gateways:
            wait_until_ready(address)
        yield cluster
    finally:
        cluster.end_runs()
        asyncio.run(embedded.stop())


def wait_until_ready(address):
    def is_ready():
        with contextlib.suppress(OSError, http.client.HTTPException):
            return request(address, "GET", "/ready")[0] == 200

    wait_for(is_ready, f"the gateway at {address}")


def request(address, method, path, body=None, headers=None):
    """Return the status, the headers and the body of the response. A dict is sent as JSON."""
    if isinstance(body, dict):
        body, headers = json.dumps(body), {"Content-Type": "application/json", **(headers or {})}
    with contextlib.closing(http.client.HTTPConnection(address, timeout=WAIT_S_MAX)) as connection:
        connection.request(method, path, body, headers or {})
        response = connection.getresponse()
        return response.status, response.headers, response.read()


def basic(principal, secret):
    return {"Authorization": "Basic " + base64.b64encode(f"{principal}:{secret}".encode()).decode()}


def scalar(name, value, **fields):
    return {"name": name, "type": "SCALAR", "scalar": {"value": value}, **fields}


def task_info(offer, task_id, command="true", cpus=0.1, mem=32, **fields):
    """Return a TaskInfo for an offer. A task with the field `executor` gets no command."""
    return {
        "name": "test",
        "task_id": {"value": task_id},
        "agent_id": offer["agent_id"],
        "resources": [scalar("cpus", cpus), scalar("mem", mem)],
        **({} if "executor" in fields else {"command": {"value": command}}),
        **fields,
    }


class Scheduler:
    """Subscribes at once, and collects events in a thread. It acknowledges only on request.

    As a context manager, it tears the framework down at the end.
    """

    def __init__(self, address, headers=None, subscribe=None, **info):
        self.address, self.headers = (
            address,
            {"Content-Type": "application/json", **(headers or {})},
        )
        self.info = {"name": "test", "user": "", **info}
        self.events, self.has_ended = [], False
        self._changed = threading.Condition()
        call = {
            "type": "SUBSCRIBE",
            "subscribe": {"framework_info": self.info, **(subscribe or {})},
        }
        call |= {"framework_id": info["id"]} if "id" in info else {}
        connection = http.client.HTTPConnection(address, timeout=WAIT_S_MAX)
        connection.request("POST", SCHEDULER_PATH, json.dumps(call), self.headers)
        self._socket, response = connection.sock, connection.getresponse()
        assert response.status == 200, response.read()
        self.headers["Mesos-Stream-Id"] = response.headers["Mesos-Stream-Id"] or ""
        self._reader = threading.Thread(target=self._read, args=(response,), daemon=True)
        self._reader.start()
        self.first = self.take(lambda event: True)
        self.id = self.first.get("subscribed", {}).get("framework_id")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        with contextlib.suppress(OSError):
            self.send("TEARDOWN")
        self.disconnect()

    def disconnect(self):
        with contextlib.suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)
        self._reader.join()
        self._socket.close()

    def send(self, kind, **arguments):
        """Return the status and the text of the response."""
        call = {"type": kind, "framework_id": self.id, kind.lower(): arguments}
        status, _, body = request(self.address, "POST", SCHEDULER_PATH, call, self.headers)
        return status, body.decode()

    def call(self, kind, **arguments):
        assert self.send(kind, **arguments) == (202, "")

    def take(self, matches):
        """Remove and return the first event that matches, once there is one."""
        deadline_s = time.monotonic() + WAIT_S_MAX
        with self._changed:
            while (found := next(filter(matches, self.events), None)) is None:
                assert not self.has_ended, f"the stream has ended: {self.events}"
                assert time.monotonic() < deadline_s, self.events
                self._changed.wait(deadline_s - time.monotonic())
            self.events.remove(found)
        return found

    def event(self, kind):
        return self.take(lambda event: event["type"] == kind).get(kind.lower())

    def offer(self, matches=lambda offer: True):
        """Return the next offer that matches, and decline all others."""
        deadline_s = time.monotonic() + WAIT_S_MAX
        while True:
            offers = self.event("OFFERS")["offers"]
            assert time.monotonic() < deadline_s, offers
            found = next(filter(matches, offers), None)
            if others := [each["id"] for each in offers if each is not found]:
                self.call("DECLINE", offer_ids=others, filters={"refuse_seconds": 0})
            if found:
                return found

    def accept(self, offer, *operations):
        filters = {"refuse_seconds": 0}
        self.call("ACCEPT", offer_ids=[offer["id"]], operations=operations, filters=filters)

    def launch(self, offer, *tasks):
        self.accept(offer, {"type": "LAUNCH", "launch": {"task_infos": tasks}})

    def status(self, task_id):
        """Return the task's next status, without acknowledging it."""

        def matches(event):
            return event.get("update", {}).get("status", {}).get("task_id") == {"value": task_id}

        return self.take(matches)["update"]["status"]

    def acknowledge(self, status):
        if "uuid" in status:
            self.call("ACKNOWLEDGE", **{k: status[k] for k in ("agent_id", "task_id", "uuid")})

    def reach(self, task_id, state):
        """Acknowledge the task's statuses up to the first with this state, and return that one."""
        while True:
            self.acknowledge(status := self.status(task_id))
            if status["state"] == state:
                return status
            assert status["state"] in ("TASK_STARTING", "TASK_RUNNING", "TASK_KILLING"), status

    def _read(self, response):
        with contextlib.suppress(OSError, ValueError, http.client.HTTPException), response:
            while length := response.readline():
                event = json.loads(response.read(int(length)))
                with self._changed:
                    self.events.append(event)
                    self._changed.notify_all()
        with self._changed:
            self.has_ended = True
            self._changed.notify_all()
