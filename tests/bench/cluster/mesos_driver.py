"""Drives the benchmarks' launch scheduler through the Mesos v1 scheduler API, in JSON."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Sequence
from typing import Any

import msgspec

from protocol.messages.framework import Offer
from protocol.messages.values import TaskDescription, TaskState, TaskStatus
from protocol.parsing.addresses import parse_address
from quorate.gateway.mesos.translation.resources import read_resources, write_resources
from tests.bench.cluster.launches import LaunchScheduler

LINE_BYTES_MAX = 16 << 20
OFFERS_WAIT_S = 60.0
Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class MesosDriver:
    """Has the methods of `Driver` that the scheduler calls. It acknowledges every update.

    Accepts and acknowledgements each use one connection, on which requests are pipelined.
    """

    def __init__(self, scheduler: Any, stream: Connection, calls: Sequence[Connection]) -> None:
        self._scheduler, self._stream, self._calls = scheduler, stream, calls
        self._framework_id: dict[str, str] = {}
        self._stream_header = b""

    def accept(
        self, offers: Sequence[Offer], tasks: Sequence[TaskDescription], refuse_s: float
    ) -> int:
        infos = [
            {
                "name": task.name,
                "task_id": {"value": task.task_id},
                "agent_id": {"value": offers[0].agent_id},
                "command": {"shell": False, "value": task.command[0], "arguments": task.command},
                "resources": write_resources(task.resources),
            }
            for task in tasks
        ]
        operations = [{"type": "LAUNCH", "launch": {"task_infos": infos}}]
        self._answer("ACCEPT", offers, refuse_s, operations=operations)
        return 0

    def decline(self, offers: Sequence[Offer], refuse_s: float) -> None:
        self._answer("DECLINE", offers, refuse_s)

    async def run(self) -> None:
        await asyncio.gather(self._read_events(), *map(self._read_responses, self._calls))

    def _answer(self, kind: str, offers: Sequence[Offer], refuse_s: float, **more: Any) -> None:
        offer_ids = [{"value": each.offer_id} for each in offers]
        arguments = {"offer_ids": offer_ids, "filters": {"refuse_seconds": refuse_s}, **more}
        self._post(self._calls[0], kind, arguments)

    def _post(self, connection: Connection, kind: str, arguments: dict[str, Any]) -> None:
        call = {"type": kind, kind.lower(): arguments, "framework_id": self._framework_id or None}
        body = msgspec.json.encode(call)
        connection[1].write(
            b"POST /api/v1/scheduler HTTP/1.1\r\nHost: 127.0.0.1\r\n"
            b"Content-Type: application/json\r\nContent-Length: %d\r\n%b\r\n%b"
            % (len(body), self._stream_header, body)
        )

    async def _read_responses(self, connection: Connection) -> None:
        while True:
            head = await connection[0].readuntil(b"\r\n\r\n")
            assert head.startswith(b"HTTP/1.1 202"), head

    async def _read_events(self) -> None:
        reader = self._stream[0]
        self._post(self._stream, "SUBSCRIBE", {"framework_info": {"name": "bench", "user": ""}})
        head = (await reader.readuntil(b"\r\n\r\n")).lower().splitlines(keepends=True)
        (self._stream_header,) = (line for line in head if line.startswith(b"mesos-stream-id"))
        while size := int(await reader.readline(), 16):
            chunk = await reader.readexactly(size + 2)
            event = msgspec.json.decode(chunk.partition(b"\n")[2])
            self._dispatch(event["type"], event.get(event["type"].lower()))

    def _dispatch(self, kind: str, body: Any) -> None:
        if kind == "UPDATE":
            status = body["status"]
            name = status["state"].removeprefix("TASK_").replace("LOST", "DROPPED")
            if "uuid" in status:
                arguments = {key: status[key] for key in ("agent_id", "task_id", "uuid")}
                self._post(self._calls[1], "ACKNOWLEDGE", arguments)
            native = TaskStatus(task_id=status["task_id"]["value"], state=TaskState[name])
            self._scheduler.updated(self, native)
        elif kind == "OFFERS":
            offers = [
                Offer(
                    each["id"]["value"],
                    each["agent_id"]["value"],
                    resources=read_resources(each["resources"]),
                )
                for each in body["offers"]
            ]
            self._scheduler.offered(self, offers)
        elif kind == "RESCIND":
            self._scheduler.rescinded(self, [body["offer_id"]["value"]])
        elif kind == "SUBSCRIBED":
            self._framework_id = body["framework_id"]
            self._scheduler.subscribed(self, ())


@contextlib.asynccontextmanager
async def scheduling_over_http(gateway: str, scheduler: LaunchScheduler) -> AsyncIterator[None]:
    """Serve a scheduler that is subscribed and has offers. The final disconnect removes it."""
    host, port = parse_address(gateway)
    stream, *calls = [
        await asyncio.open_connection(host, port, limit=LINE_BYTES_MAX) for _ in range(3)
    ]
    running = asyncio.ensure_future(MesosDriver(scheduler, stream, calls).run())
    try:
        await asyncio.wait_for(scheduler.has_offers.wait(), OFFERS_WAIT_S)
        yield
    finally:
        if running.done():
            running.result()
        running.cancel()
        for _, writer in (stream, *calls):
            writer.close()
