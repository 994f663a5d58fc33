"""The executor shim between a fake agent and this test, which calls as the executor."""

import asyncio
import base64
import json
import os
import signal
import sys
import uuid
from contextlib import asynccontextmanager

import httpx

from protocol.messages.executor import (
    ExecutorAcknowledge,
    ExecutorNote,
    ExecutorSubscribed,
    KillInExecutor,
    LaunchInExecutor,
    ShutdownExecutor,
)
from protocol.messages.values import Execution, Label, TaskDescription, TaskState
from quorate.gateway.mesos.executor.launch import group_marker, wrap_executor
from quorate.gateway.mesos.wire import codec
from quorate.gateway.mesos.wire.recordio import read_records
from schedulers.executor import SOCKET
from tests.unit.schedulers.test_executor import FakeAgent

IDS = {"framework_id": {"value": "fw-1"}, "executor_id": {"value": "e"}}
PATH = "/api/v1/executor"


class Shim:
    def __init__(self, agent, process, environment, client):
        self.agent, self.process, self.environment, self.client = (
            agent,
            process,
            environment,
            client,
        )

    async def call(self, kind, **arguments):
        body = {**IDS, "type": kind, kind.lower(): arguments}
        return await self.client.post(PATH, json=body)

    async def update(self, reported):
        return (await self.call("UPDATE", status=reported)).status_code

    async def subscribe(self, media_type=codec.JSON, **arguments):
        """Return a function that awaits the next event after SUBSCRIBED."""
        call = {**IDS, "type": "SUBSCRIBE", "subscribe": arguments}
        body = codec.encode(call, media_type, "executor.Call")
        headers = {"Content-Type": media_type, "Accept": media_type}
        request = self.client.build_request("POST", PATH, content=body, headers=headers)
        records = read_records((await self.client.send(request, stream=True)).aiter_raw())

        async def next_event():
            record = await anext(records, None)
            return record and codec.decode(record, media_type, "executor.Event")

        subscribed = (await next_event())["subscribed"]
        assert subscribed["executor_info"] == IDS
        return next_event


@asynccontextmanager
async def running_shim(sandbox):
    """The executor prints its environment, and dies of SIGKILL when its input ends."""
    framework = {"id": IDS["framework_id"], "user": "", "name": "test", "checkpoint": True}
    description = wrap_executor(
        TaskDescription("e", command=("sh", "-c", "env; echo; cat; kill -9 $$")),
        {"executor_id": IDS["executor_id"]},
        framework,
        {"id": {"value": "a1"}, "hostname": "host"},
    )
    given = {"QUORATE_EXECUTOR_TOKEN": "native", "QUORATE_SANDBOX": str(sandbox)}
    given |= {"PATH": os.environ["PATH"], "LIBPROCESS_PORT": "7"}
    agent, pipe = FakeAgent(), asyncio.subprocess.PIPE
    async with asyncio.timeout(120), await asyncio.start_unix_server(agent.met, sandbox / SOCKET):
        process = await asyncio.create_subprocess_exec(
            sys.executable, *description.command[1:], env=given, stdin=pipe, stdout=pipe
        )
        try:
            await agent.subscribe(ExecutorSubscribed(data=description.execution.data))
            lines = (await process.stdout.readuntil(b"\n\n")).decode().strip().split("\n")
            environment = dict(line.split("=", 1) for line in lines)
            async with httpx.AsyncClient(
                base_url=f"http://{environment['MESOS_AGENT_ENDPOINT']}",
                headers={
                    "Authorization": f"Bearer {environment['MESOS_EXECUTOR_AUTHENTICATION_TOKEN']}"
                },
                timeout=None,
                trust_env=False,
                verify=False,
            ) as client:
                yield Shim(agent, process, environment, client)
        finally:
            process.stdin.close()
            if process.returncode is None:
                process.kill()
            await process.wait()
            await agent.leave()


def task_info(name):
    return {"name": name, "task_id": {"value": name}, "agent_id": {"value": "a1"}}


def launch(number, marker=b""):
    opaque = json.dumps(task_info(f"t{number}")).encode()
    return LaunchInExecutor(
        number, TaskDescription(opaque=opaque, execution=Execution(data=marker))
    )


def status(number, state, **fields):
    unique = base64.b64encode(uuid.uuid4().bytes).decode()
    return {"task_id": {"value": f"t{number}"}, "state": state, "uuid": unique, **fields}


def test_executor_runs_a_task_and_its_last_status_outlives_it(tmp_path):
    async def run():
        async with running_shim(tmp_path) as shim:
            agent, environment = shim.agent, shim.environment
            assert (environment["MESOS_EXECUTOR_ID"], environment["LIBPROCESS_PORT"]) == ("e", "7")
            assert environment["MESOS_RECOVERY_TIMEOUT"] == "15mins"
            assert "QUORATE_EXECUTOR_TOKEN" not in environment
            agent.say(launch(1), ExecutorNote(b"early"))
            event = await shim.subscribe(codec.PROTOBUF)
            assert (await event())["launch"] == {"task": task_info("t1")}
            assert (await event())["message"] == {"data": "ZWFybHk="}
            labels = {"labels": [{"key": "k", "value": "v"}]}
            starting = status(1, "TASK_STARTING", data="aGk=", labels=labels, message="a\nb")
            assert [await shim.update(starting) for _ in range(2)] == [202, 202]
            native = await agent.hear()
            assert (native.data, native.labels) == (b"hi", (Label("k", "v"),))
            assert json.loads(native.opaque) == {"state": "TASK_STARTING", "message": "a\nb"}
            agent.say(ExecutorAcknowledge(1, 1), KillInExecutor(1), ShutdownExecutor())
            assert (await event())["acknowledged"]["uuid"] == starting["uuid"]
            assert [(await event())["type"] for _ in range(2)] == ["KILL", "SHUTDOWN"]
            assert await shim.update(status(1, "TASK_KILLED")) == 202
            assert await shim.update(status(1, "TASK_FAILED")) == 202
            shim.process.stdin.close()
            await agent.leave()
            await agent.subscribe()
            assert await agent.told(1) == [(1, 2, TaskState.KILLED, "")]
            agent.say(ExecutorAcknowledge(1, 2))
            assert await shim.process.wait() == -signal.SIGKILL

    asyncio.run(run())


def test_groups_early_kills_and_resubscription(tmp_path):
    async def run():
        async with running_shim(tmp_path) as shim:
            agent, marker = shim.agent, group_marker("g", 2)
            agent.say(launch(1), KillInExecutor(1))
            assert (await agent.hear()).state is TaskState.KILLED
            first = await shim.subscribe()
            agent.say(launch(2, marker), launch(3, marker))
            group = (await first())["launch_group"]["task_group"]
            assert group == {"tasks": [task_info("t2"), task_info("t3")]}
            update = {"status": status(2, "TASK_RUNNING")}
            await shim.subscribe(unacknowledged_updates=[update])
            assert await first() is None
            assert await agent.told(2) == [
                (2, 1, TaskState.RUNNING, ""),
                (3, 1, TaskState.FAILED, "the executor resubscribed without the task"),
            ]

    asyncio.run(run())


def test_other_callers_and_invalid_calls_are_refused(tmp_path):
    async def run():
        async with running_shim(tmp_path) as shim:
            post, call = shim.client.post, {**IDS, "type": "SUBSCRIBE", "subscribe": {}}
            responses = [
                await post(PATH, json=call, headers={"Authorization": "Bearer wrong"}),
                await shim.call("MESSAGE", data=""),
                await shim.client.get(PATH),
                await post(PATH, content=b"{}", headers={"Content-Type": "text/plain"}),
                await post(PATH, json=call, headers={"Accept": "text/html"}),
                await post(PATH, json={**call, "executor_id": {"value": "other"}}),
                await post(PATH, json={**IDS, "type": "UPDATE"}),
            ]
            assert [each.status_code for each in responses] == [403, 403, 405, 415, 406, 400, 400]
            event = await shim.subscribe()
            shim.agent.say(launch(1))
            await event()
            large = base64.b64encode(bytes(400 << 10)).decode()
            for fields in ({"uuid": "AAAA"}, {"state": "TASK_STAGING"}, {"data": large}):
                assert await shim.update(status(1, "TASK_RUNNING") | fields) == 400
            assert (await shim.call("MESSAGE", data=large)).status_code == 400
            assert (await shim.call("MESSAGE", data="aGk=")).status_code == 202
            assert await shim.agent.hear() == ExecutorNote(b"hi")

    asyncio.run(run())
