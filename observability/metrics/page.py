"""The `/metrics` page. It renders without holding up the event loop, and starts counters at 0.

`increase()` ignores the first sample of a series, so a series that appears with the value 1 would
hide its first event. Each scraper therefore sees a new cumulative series as 0 once.
"""

from __future__ import annotations

import asyncio
import gzip
import time
from collections.abc import Awaitable, Callable, Hashable, Set
from typing import Any
from urllib.parse import parse_qs

from prometheus_client import CollectorRegistry
from prometheus_client.registry import Collector

from observability.metrics.exposition import Rendering, TextRenderer, exposed_name
from observability.metrics.tables import Table, TableCollector

CONTENT_TYPE = b"text/plain; version=0.0.4; charset=utf-8"
SCRAPERS_MAX = 16  # Each one costs a set of all cumulative series.
WAITING_MAX = 64  # Scrapes are rendered one at a time.
SEND_BYTES = 128 << 10
# A Prometheus that scrapes this soon after the start has probably scraped the previous process.
STARTUP_S = 120.0
PROMETHEUS_HEADER = b"x-prometheus-scrape-timeout-seconds"

_Send = Callable[[dict[str, Any]], Awaitable[None]]


class Page:
    """An ASGI application that serves a registry. `name[]=` parameters select families."""

    def __init__(self, registry: CollectorRegistry) -> None:
        self._registry = registry
        self._renderer = TextRenderer()
        self._lock = asyncio.Lock()
        self._waiting = 0
        self._shown: dict[Hashable, set[str]] = {}  # By scraper, least recent first.
        self._started_s = time.monotonic()
        self._initial: set[str] | None = None

    async def open(self) -> None:
        """Note the series that exist at the start, whose values may have been restored."""
        page = Rendering(None)
        await self._render(page, frozenset())
        self._initial = page.shown

    async def scrape(
        self, scraper: Hashable, names: Set[str] = frozenset(), *, is_prometheus: bool = False
    ) -> bytes:
        """Return the page for one scraper, with only the families in `names` if any are given."""
        async with self._lock:
            key = (scraper, frozenset(names))
            known = self._shown.get(key)
            if known is None and is_prometheus and time.monotonic() < self._started_s + STARTUP_S:
                known = self._initial
            page = Rendering(known)
            tables = [each for each in self._collectors() if isinstance(each, TableCollector)]
            for collector in tables:
                await collector.before_scrape(page.pacer)
            await self._render(page, names)
            for collector in tables:
                await collector.after_scrape()
            self._shown.pop(key, None)
            self._shown[key] = page.shown
            if len(self._shown) > SCRAPERS_MAX:
                del self._shown[next(iter(self._shown))]
        return b"".join(page.chunks)

    async def __call__(self, scope: dict[str, Any], receive: Any, send: _Send) -> None:
        if self._waiting >= WAITING_MAX:
            await _respond(send, 503, [], b"too many scrapes are waiting; retry later\n")
            return
        headers = dict(scope["headers"])
        scraper = ((scope.get("client") or ("",))[0], headers.get(b"user-agent"))
        names = frozenset(parse_qs(scope["query_string"].decode("latin-1")).get("name[]", ()))
        self._waiting += 1
        try:
            body = await self.scrape(scraper, names, is_prometheus=PROMETHEUS_HEADER in headers)
        finally:
            self._waiting -= 1
        if b"gzip" in headers.get(b"accept-encoding", b""):
            body = await asyncio.get_running_loop().run_in_executor(None, gzip.compress, body, 1)
            await _respond(send, 200, [(b"content-encoding", b"gzip")], body)
        else:
            await _respond(send, 200, [], body)

    def _collectors(self) -> list[Collector]:
        return list(self._registry._collector_to_names)  # The library has no public accessor.

    async def _render(self, page: Rendering, names: Set[str]) -> None:
        for each in self._collectors():
            for family in each.families() if isinstance(each, TableCollector) else each.collect():
                if isinstance(family, Table):
                    if not names or exposed_name(family) in names:
                        await self._renderer.add_table(page, family)
                else:
                    if names:
                        family.samples = [one for one in family.samples if one.name in names]
                    if family.samples or not names:
                        await self._renderer.add_metric(page, family)
                await page.pacer.pause()


async def _respond(
    send: _Send, status: int, headers: list[tuple[bytes, bytes]], body: bytes
) -> None:
    headers += [(b"content-type", CONTENT_TYPE), (b"content-length", b"%d" % len(body))]
    await send({"type": "http.response.start", "status": status, "headers": headers})
    for first in range(0, len(body), SEND_BYTES):
        part = body[first : first + SEND_BYTES]
        await send({"type": "http.response.body", "body": part, "more_body": True})
        await asyncio.sleep(0)
    await send({"type": "http.response.body"})
