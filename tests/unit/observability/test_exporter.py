"""The metrics endpoint over a real socket."""

import asyncio
import socket
import urllib.request

import pytest
from prometheus_client import CollectorRegistry, Counter

from observability.metrics.exporter import PER_HOST_MAX, Exporter, serve


def fetch(url: str) -> str:
    with urllib.request.urlopen(url, timeout=10) as answer:
        content: bytes = answer.read()
    return content.decode()


async def scrape(registry: CollectorRegistry) -> str:
    exporter = await serve("127.0.0.1", 0, registry)
    try:
        return await asyncio.to_thread(fetch, f"http://{exporter.address}/metrics")
    finally:
        await exporter.stop()


def test_exporter_serves_its_registry() -> None:
    registry = CollectorRegistry()
    Counter("quorate_example", "An example.", registry=registry).inc(3)
    assert "quorate_example_total 3.0" in asyncio.run(scrape(registry))


def test_exporter_names_an_address_in_use() -> None:
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        port = taken.getsockname()[1]
        with pytest.raises(OSError, match=f"metrics address 127.0.0.1:{port} cannot be used"):
            asyncio.run(serve("127.0.0.1", port, CollectorRegistry()))


async def count_held(exporter: Exporter, callers: int) -> int:
    """Return how many of these who connect and say nothing are still held after a moment."""
    host, port = exporter.address.split(":")
    links = [await asyncio.open_connection(host, int(port)) for _ in range(callers)]
    ends = [asyncio.ensure_future(reader.read()) for reader, _ in links]
    ended, held = await asyncio.wait(ends, timeout=0.5)
    await asyncio.gather(*ended, return_exceptions=True)  # reset, or closed
    for _, writer in links:
        writer.close()
    await asyncio.gather(*held, return_exceptions=True)
    return len(held)


def test_exporter_holds_few_who_say_nothing() -> None:
    async def run() -> int:
        exporter = await serve("127.0.0.1", 0, CollectorRegistry())
        try:
            return await count_held(exporter, 3 * PER_HOST_MAX)
        finally:
            await exporter.stop()

    assert asyncio.run(run()) == PER_HOST_MAX


def test_exporter_waits_for_nobody(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("observability.metrics.exporter.CONNECTION_S_MAX", 0.05)

    async def run() -> int:
        exporter = await serve("127.0.0.1", 0, CollectorRegistry())
        try:
            return await count_held(exporter, 1)
        finally:
            await exporter.stop()

    assert asyncio.run(run()) == 0
