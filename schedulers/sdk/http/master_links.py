"""Connections to the masters, over which a scheduler checks permissions and audits changes."""

import asyncio
from dataclasses import replace

from protocol.errors import Denied, QuorateError
from protocol.messages.link import LinkRole
from protocol.messages.operator import Failed, ListMasters, Masters, OperatorMessage
from protocol.security.handshake import LinkIdentity
from protocol.transport.connection import Peer
from protocol.transport.operator_client import OperatorClient
from schedulers.identity import Framework
from schedulers.sdk.http.errors import HttpError, unavailable

DEADLINE_S = 5.0
NO_ACCESS_CONTROL = "NO_ACCESS_CONTROL"


class MasterLink(OperatorClient):
    """An operator connection that also works with masters of a release without access control."""

    is_interrupted = False  # A connection was closed, possibly because its principal was removed.
    _asking = 0

    @classmethod
    async def open(cls, framework: Framework, identity: LinkIdentity) -> "MasterLink | None":
        """Return a link, or None if the principal may act only as a framework.

        The masters admit such a principal as soon as the rules are enforced.
        Raises: Denied, Unavailable.
        """
        for role in (LinkRole.OPERATOR, LinkRole.FRAMEWORK):
            try:
                link = await cls.connect(
                    framework.addresses, replace(identity, role=role), DEADLINE_S
                )
            except Denied as error:
                if error.code != "WRONG_ROLE" or role == LinkRole.FRAMEWORK:
                    raise
            else:
                assert isinstance(link, cls)
                if role == LinkRole.OPERATOR:
                    return link
                await link.close()
        return None

    @property
    def is_busy(self) -> bool:
        """Whether a request is waiting for its response."""
        return self._asking > 0

    async def ask_rules(self, message: OperatorMessage) -> OperatorMessage | None:
        """Return the leader's response, or None if it has no access control. Raises: HttpError."""
        self._asking += 1
        try:
            answer = await self.ask(message)
        except QuorateError as error:
            raise unavailable(f"the masters did not check the permissions: {error}") from None
        finally:
            self._asking -= 1
        return None if isinstance(answer, Failed) and answer.reason == NO_ACCESS_CONTROL else answer

    def disconnected(self, peer: Peer, reason: str) -> None:
        self.is_interrupted = True
        super().disconnected(peer, reason)

    def _raise_if_all_failed(self) -> None:
        # Any master can check a secret, so one refusal counts even if the others are down.
        refusals = [each.refusal for each in self._connections.values() if each.refusal]
        if all(each.refusal or each.failures for each in self._connections.values()) and refusals:
            raise Denied(*refusals[0])
        super()._raise_if_all_failed()

    async def _ask_once(self, peer: Peer, message: OperatorMessage) -> OperatorMessage:
        if not peer.is_encrypted:
            listing = await super()._ask_once(peer, ListMasters())
            if isinstance(listing, Masters) and not listing.has_access_control:
                is_leader = peer is self._tracker.leader
                return Failed(reason=NO_ACCESS_CONTROL if is_leader else "NOT_LEADER")
        return await super()._ask_once(peer, message)


class SchedulerLink:
    """The scheduler's own link, for callers that send no secret. It opens on its first use."""

    def __init__(self, framework: Framework) -> None:
        self._framework = framework
        self._link: MasterLink | None = None
        self._lock = asyncio.Lock()

    async def ask(self, message: OperatorMessage) -> OperatorMessage:
        """Return the leader's response. Raises: HttpError."""
        try:
            async with asyncio.timeout(DEADLINE_S), self._lock:
                self._link = self._link or await self._open()
        except (TimeoutError, QuorateError) as error:
            raise unavailable(f"the masters did not check the permissions: {error}") from None
        if self._link is None:
            raise HttpError(
                403,
                "the scheduler cannot check permissions, because its credentials have no "
                "principal with the operator role; add one, or use basic authentication",
            )
        if (answer := await self._link.ask_rules(message)) is None:
            raise HttpError(403, "the masters have no access control; use basic authentication")
        return answer

    async def close(self) -> None:
        """Close the connections."""
        if self._link is not None:
            await self._link.close()

    async def _open(self) -> MasterLink | None:
        identity, credentials = self._framework.identify(), self._framework.credentials
        operators = [p for p in credentials.principals if credentials.may(p, LinkRole.OPERATOR)]
        for principal in dict.fromkeys([identity.principal, *operators[:1]]):
            if link := await MasterLink.open(
                self._framework, replace(identity, principal=principal)
            ):
                return link
        return None
