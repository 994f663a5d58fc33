"""The scheduler sessions of one gateway."""

import asyncio
import contextlib
from dataclasses import dataclass

from quorate.gateway.mesos.scheduler.session import FAILED_OVER, Session
from schedulers.sdk.http.errors import HttpError, unavailable

SESSIONS_MAX = 1000  # Each has a connection to every master.
SUBSCRIBE_S_MAX = 8.0  # Longer than an election, and shorter than the timeout of common clients.


@dataclass(frozen=True, slots=True)
class Subscriber:
    principal: str
    session: Session


class Sessions:
    def __init__(self) -> None:
        self._current: dict[str, Subscriber] = {}  # By the framework id that the client knows.
        self._open: set[Session] = set()
        self._closing: set[asyncio.Task[None]] = set()

    def find(self, framework_id: str) -> Subscriber | None:
        found = self._current.get(framework_id)
        return found if found and found.session.stream.is_open else None

    async def start(self, session: Session, principal: str) -> None:
        """Return when the session's stream has SUBSCRIBED or ERROR. Raises: HttpError (503)."""
        if len(self._open) >= SESSIONS_MAX:
            text = f"this gateway serves {SESSIONS_MAX} frameworks; use another master's gateway"
            raise HttpError(503, text)
        self._open.add(session)
        session.link.start()
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(session.started.wait(), SUBSCRIBE_S_MAX)
        if not session.started.is_set():
            self.close(session)
            raise unavailable("No leader elected")
        if not session.stream.is_open:
            self.close(session)
            return
        if earlier := self._current.get(session.client.framework_id):
            earlier.session.end(FAILED_OVER)
        self._current[session.client.framework_id] = Subscriber(principal, session)
        session.stream.on_end(lambda: self.close(session))

    def close(self, session: Session) -> None:
        if session not in self._open:
            return
        self._open.remove(session)
        current = self._current.get(session.client.framework_id)
        if current and current.session is session:
            del self._current[session.client.framework_id]
        closing = asyncio.ensure_future(session.close())
        self._closing.add(closing)
        closing.add_done_callback(self._closing.discard)

    def end_all(self) -> None:
        """End all streams because the gateway stops. The frameworks keep their grace period."""
        for session in self._open:
            session.end()
