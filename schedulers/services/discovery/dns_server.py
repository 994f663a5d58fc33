"""An authoritative DNS server for a zone, over UDP and TCP."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable
from typing import Any, cast

from schedulers.services.discovery.zone import Zone

CONNECTIONS_MAX = 128  # TCP is only the fallback for large answers
IDLE_S = 5.0


@contextlib.asynccontextmanager
async def serving_dns(host: str, port: int, zone: Callable[[], Zone]) -> AsyncIterator[None]:
    """Answer queries from the current `zone()` while the block runs. Raises: OSError."""
    slots = asyncio.Semaphore(CONNECTIONS_MAX)

    async def serve_stream(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError, EOFError):
            if not slots.locked():
                async with slots:
                    while await _answer_one(reader, writer, zone):
                        pass

    loop = asyncio.get_running_loop()
    async with await asyncio.start_server(serve_stream, host, port):
        transport, _ = await loop.create_datagram_endpoint(lambda: _Datagrams(zone), (host, port))
        with contextlib.closing(transport):
            yield


async def _answer_one(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, zone: Callable[[], Zone]
) -> bool:
    async with asyncio.timeout(IDLE_S):
        query = await reader.readexactly(int.from_bytes(await reader.readexactly(2)))
        response = zone().respond(query, is_tcp=True)
        if response is not None:
            writer.write(len(response).to_bytes(2) + response)
            await writer.drain()
    return response is not None


class _Datagrams(asyncio.DatagramProtocol):
    def __init__(self, zone: Callable[[], Zone]) -> None:
        self._zone = zone

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.DatagramTransport, transport)

    def datagram_received(self, data: bytes, address: Any) -> None:
        if response := self._zone().respond(data, is_tcp=False):
            self._transport.sendto(response, address)
