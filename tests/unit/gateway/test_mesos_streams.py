"""RecordIO responses on a real HTTP server: chunks, heartbeats, disconnects and slow readers."""

import asyncio
import contextlib
import socket

from quorate.gateway.mesos.wire import streams
from quorate.gateway.mesos.wire.codec import JSON
from quorate.gateway.mesos.wire.streams import RecordStream
from schedulers.sdk.http.server import serving

LARGE = {"type": "ERROR", "error": {"message": "x" * 100_000}}


@contextlib.asynccontextmanager
async def subscribed(stream):
    listener = socket.create_server(("127.0.0.1", 0))
    async with asyncio.timeout(60), serving(stream.__call__, listener, None):
        reader, writer = await asyncio.open_connection(*listener.getsockname())
        writer.write(b"GET / HTTP/1.1\r\nHost: test\r\n\r\n")
        head = await reader.readuntil(b"\r\n\r\n")
        assert b"transfer-encoding: chunked" in head.lower()
        try:
            yield reader, writer
        finally:
            writer.close()


async def read_chunk(reader):
    return (await reader.readexactly(int(await reader.readline(), 16) + 2))[:-2]


def test_each_record_is_one_chunk_and_close_ends_the_response():
    async def run():
        stream = RecordStream(JSON, "scheduler.Event")
        stream.send({"type": "OFFERS"})
        stream.send({"type": "RESCIND"})
        stream.close()
        stream.send({"type": "ERROR"})
        async with subscribed(stream) as (reader, _):
            return [await read_chunk(reader) for _ in range(3)]

    assert asyncio.run(run()) == [b'17\n{"type":"OFFERS"}', b'18\n{"type":"RESCIND"}', b""]


def test_heartbeats_are_sent_until_the_client_disconnects():
    async def run():
        stream, calls = RecordStream(JSON, "scheduler.Event", heartbeat_s=0.01), []
        stream.on_end(lambda: calls.append("ended"))
        async with subscribed(stream) as (reader, writer):
            for _ in range(2):
                assert await read_chunk(reader) == b'20\n{"type":"HEARTBEAT"}'
            writer.close()
            await stream.ended.wait()
        return calls

    assert asyncio.run(run()) == ["ended"]


def test_reader_that_falls_behind_is_disconnected():
    async def run():
        stream = RecordStream(JSON, "scheduler.Event", backlog_bytes_max=1 << 20)
        async with subscribed(stream) as (reader, _):
            while stream.is_open:
                stream.send(LARGE)
                await asyncio.sleep(0)
            await stream.ended.wait()
            with contextlib.suppress(ConnectionResetError):
                assert not (await reader.read()).endswith(b"\r\n0\r\n\r\n")

    asyncio.run(run())


def test_producer_that_drains_is_released_when_the_reader_stalls(monkeypatch):
    monkeypatch.setattr(streams, "STALL_S_MAX", 0.1)

    async def run():
        stream, sent = RecordStream(JSON, "scheduler.Event"), 0
        async with subscribed(stream):
            while stream.is_open:
                stream.send(LARGE)
                sent += 1
                await stream.drain()
        return sent

    assert asyncio.run(run()) * 100_000 < streams.BACKLOG_BYTES_MAX
