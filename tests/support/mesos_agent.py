"""A client of the Mesos API of an agent's gateway."""

import base64
import contextlib
import http.client
import json
from urllib.parse import urlencode

from quorate.gateway.mesos.wire import codec, recordio
from quorate.gateway.mesos.wire.codec import JSON, RECORDIO
from tests.support.clusters import WAIT_S_MAX
from tests.support.mesos import request


class AgentClient:
    """`login` holds the headers that every request carries."""

    def __init__(self, address, login):
        self.address, self.login = address, login

    def get(self, route, **query):
        status, _, body = request(
            self.address, "GET", f"{route}?{urlencode(query)}", None, self.login
        )
        return status, body

    def json(self, route, **query):
        status, body = self.get(route, **query)
        assert status == 200, body
        return json.loads(body)

    def send(self, kind, **arguments):
        call = {"type": kind, kind.lower(): arguments}
        status, _, body = request(self.address, "POST", "/api/v1", call, self.login)
        return status, body.decode()

    def call(self, kind, **arguments):
        status, body = self.send(kind, **arguments)
        assert status == 200, body
        return json.loads(body)[kind.lower()] if body else None

    @contextlib.contextmanager
    def output(self, kind, media_type=JSON, **arguments):
        """Yield an iterator over the stream names and the contents of a call's output."""
        headers = {"Content-Type": media_type, "Accept": RECORDIO, "Message-Accept": media_type}
        body = codec.encode({"type": kind, kind.lower(): arguments}, media_type, "agent.Call")
        connection = http.client.HTTPConnection(self.address, timeout=WAIT_S_MAX)
        connection.request("POST", "/api/v1", body, headers | self.login)
        with contextlib.closing(connection), connection.getresponse() as response:
            assert response.status == 200, response.read()
            assert response.headers["Content-Type"] == RECORDIO
            assert response.headers["Message-Content-Type"] == media_type
            lengths = iter(response.readline, b"")
            records = (
                codec.decode(response.read(int(each)), media_type, "agent.ProcessIO")
                for each in lengths
            )
            datas = (each["data"] for each in records if each["type"] == "DATA")
            yield ((each["type"], base64.b64decode(each["data"])) for each in datas)

    def session(self, container_id, script, media_type=JSON, **arguments):
        arguments = {"container_id": container_id, "command": {"value": script}} | arguments
        return self.output("LAUNCH_NESTED_CONTAINER_SESSION", media_type, **arguments)

    def send_input(self, container, *items):
        """Stream bytes as stdin and dicts as control messages. Return the status."""
        records = [{"type": "CONTAINER_ID", "container_id": container}]
        for item in items:
            if isinstance(item, bytes):
                data = {"type": "STDIN", "data": base64.b64encode(item).decode()}
                io = {"type": "DATA", "data": data}
            else:
                io = {"type": "CONTROL", "control": item}
            records.append({"type": "PROCESS_IO", "process_io": io})
        calls = ({"type": "ATTACH_CONTAINER_INPUT", "attach_container_input": x} for x in records)
        body = (recordio.frame(json.dumps(each).encode()) for each in calls)
        headers = {"Content-Type": RECORDIO, "Message-Content-Type": JSON} | self.login
        return request(self.address, "POST", "/api/v1", body, headers)[0]

    def executor(self, executor_id, listed="executors"):
        state = self.json("/state")
        frameworks = state["frameworks"] + state["completed_frameworks"]
        found = (each for framework in frameworks for each in framework[listed])
        return next((each for each in found if each["id"] == executor_id), None)


def collect(output):
    streams = {}
    for name, content in output:
        streams[name] = streams.get(name, b"") + content
    return streams
