"""A bounded pool of operator clients, in which concurrent requests share one connection attempt."""

import asyncio
from collections.abc import Awaitable, Callable, Hashable
from dataclasses import dataclass

from protocol.transport.operator_client import OperatorClient

CLIENTS_MAX = 512
IDLE_S = 60.0

Connect = Callable[[], Awaitable[OperatorClient]]


@dataclass(slots=True)
class _Pooled:
    connecting: "asyncio.Future[OperatorClient]"
    used_s: float = 0.0


class ClientPool:
    def __init__(self) -> None:
        self._pool: dict[Hashable, _Pooled] = {}  # The most recently used is last.

    async def get(self, key: Hashable, connect: Connect) -> OperatorClient:
        """Return the client for `key`, and create it if necessary. Raises: Unavailable, Denied."""
        pooled = self._pool.pop(key, None)
        if pooled is None or _has_failed(pooled.connecting):
            pooled = _Pooled(asyncio.ensure_future(connect()))
            pooled.connecting.add_done_callback(_has_failed)  # Its callers may have timed out.
        pooled.used_s = asyncio.get_running_loop().time()
        self._pool[key] = pooled
        if len(self._pool) > CLIENTS_MAX:
            await self._close(next(iter(self._pool)))
        return await asyncio.shield(pooled.connecting)

    async def close_idle(self, idle_s: float = IDLE_S) -> None:
        now_s = asyncio.get_running_loop().time()
        for key in [key for key, each in self._pool.items() if now_s - each.used_s >= idle_s]:
            await self._close(key)

    async def _close(self, key: Hashable) -> None:
        if (pooled := self._pool.pop(key, None)) is not None:
            await asyncio.wait([pooled.connecting])
            if not _has_failed(pooled.connecting):
                await pooled.connecting.result().close()


def _has_failed(connecting: "asyncio.Future[OperatorClient]") -> bool:
    return connecting.done() and (connecting.cancelled() or connecting.exception() is not None)
