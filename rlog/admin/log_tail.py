"""Long polling for log entries: hold a read until more entries are committed."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from typing import Protocol, TypeAlias

from protocol.messages.operator import EntriesPart, Failed, OperatorMessage, ReadEntries

WAIT_NS_MAX = 30_000_000_000
WAITING_MAX = 1000  # Every waiting read is rechecked at each commit.

Send: TypeAlias = Callable[[OperatorMessage], None]


class Caller(Protocol):
    """The part of a client's connection that this module uses."""

    @property
    def is_open(self) -> bool: ...
    @property
    def principal(self) -> str: ...


@dataclass(frozen=True, slots=True)
class _Reader:
    request: ReadEntries
    send: Send
    timer: asyncio.TimerHandle


Key: TypeAlias = tuple[Caller, int]


class LogTail:
    """Track the reads that wait for entries. Only the requests are kept, not their data."""

    def __init__(self, read: Callable[[ReadEntries], EntriesPart | Failed]) -> None:
        self._read = read
        self._readers: dict[Key, _Reader] = {}

    def answer(self, request: ReadEntries, caller: Caller, send: Send) -> None:
        """Respond now if there are entries or the request does not wait; otherwise hold it."""
        answer = self._read(request)
        key = (caller, request.call)
        self._remove(key)
        if not _is_awaited(request, answer) or not caller.is_open:
            send(answer)
        elif len(self._readers) >= WAITING_MAX:
            text = f"{WAITING_MAX} readers are already waiting for entries; use another member"
            send(Failed(request.call, "OVERLOADED", text))
        else:
            wait_s = min(request.wait_ns, WAIT_NS_MAX) / 1e9
            timer = asyncio.get_running_loop().call_later(wait_s, self._on_timeout, key)
            self._readers[key] = _Reader(request, send, timer)

    def touch(self) -> None:
        """Recheck the waiting reads, and respond to those that now have entries or an error."""
        for key, reader in tuple(self._readers.items()):
            answer = self._read(reader.request)
            if not _is_awaited(reader.request, answer):
                self._remove(key)
                reader.send(answer)

    def forget(self, caller: Caller) -> None:
        """Drop the pending requests of a closed connection."""
        for key in tuple(self._readers):
            if key[0] is caller:
                self._remove(key)

    def _on_timeout(self, key: Key) -> None:
        reader = self._readers[key]
        self._remove(key)
        reader.send(self._read(reader.request))

    def _remove(self, key: Key) -> None:
        reader = self._readers.pop(key, None)
        if reader is not None:
            reader.timer.cancel()


def _is_awaited(request: ReadEntries, answer: EntriesPart | Failed) -> bool:
    """Return whether the request should wait because its entries are not committed yet."""
    if isinstance(answer, Failed) or answer.entries:
        return False
    return request.wait_ns > 0 and request.first > answer.committed
