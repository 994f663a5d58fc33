"""What every served member of a log does alike: begins, ends, and tells its links who leads."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any, Generic, Protocol, TypeVar

import structlog

from protocol.errors import Broken
from protocol.messages.link import Leader
from protocol.transport.reconnecting_client import parse_address
from protocol.transport.server import Server
from rlog.apply.loop import Loop
from rlog.core.state_machine import Stamped
from rlog.replicated_log import ReplicatedLog
from rlog.server.config import MemberConfig

log = structlog.get_logger()


class Founded(Stamped, Protocol):
    """A state that tells its cluster from others of the same name."""

    origin: str


FoundedState = TypeVar("FoundedState", bound=Founded)


class ServedMember(Generic[FoundedState]):
    """A log, the loop over it and the server in front of them, which a subclass puts together.

    `on_broken(error)` is called when the log or the state cannot be trusted any more: the
    process must end.
    """

    _config: MemberConfig
    _log: ReplicatedLog
    _loop: Loop[FoundedState, Any, Any, Any, Any]
    _server: Server
    _word = Leader()  # what was announced last, but for what the log knows

    @property
    def on_broken(self) -> Callable[[Broken], None]:
        return self._loop.on_broken

    @on_broken.setter
    def on_broken(self, tell: Callable[[Broken], None]) -> None:
        self._loop.on_broken = tell

    @property
    def is_leading(self) -> bool:
        """Whether this member serves as the leader."""
        return self._loop.is_serving

    @property
    def state(self) -> FoundedState:
        """What it knows; on the leader ahead of what is committed."""
        return self._loop.state

    async def start(self) -> None:
        """Open the log, begin to take part, and let others in.

        Raises: Fault, OSError with a text for the operator.
        """
        self._log.notices.on_members = self._announce
        self._log.on_turn = self._loop.on_answered = self._server.flush
        self._loop.on_lead, self._loop.on_follow = self._lead, self._follow
        await self._loop.start()
        try:
            await self._server.start(*parse_address(self._config.listen))
        except OSError:
            await self._loop.stop()
            raise

    async def stop(self) -> None:
        """Hand leadership over if held, and close everything."""
        await self._loop.stop()
        await self._server.stop()

    def _lead(self, term: int) -> None:
        log.info(f"this {self._config.NOUN} leads", term=term)
        self._word = Leader(self._config.name, term, is_me=True)
        self._announce()

    def _follow(self, leader: str) -> None:
        log.info(
            f"this {self._config.NOUN} follows",
            leader=leader or "nobody yet",
            term=self._log.term,
        )
        self._word = Leader(leader, self._log.term)
        self._announce()

    def _announce(self) -> None:
        """Tell every link who leads, and who may after that."""
        voters = self._log.configuration.voters
        self._server.announce_leader(replace(self._word, origin=self.state.origin, masters=voters))
