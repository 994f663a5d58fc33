"""Leader election among the replicas of a program, based on a renewed lease."""

import asyncio
import contextlib
import secrets
from collections.abc import AsyncIterator

from protocol.errors import QuorateError, TimedOut
from rlog.client.keeper import HeldLease, StateClient
from rlog.client.requests import Refusal

TTL_S = 1.5  # Default lease TTL: how long a crashed leader delays its successor.
RETRIES = 5  # Acquisition or renewal attempts per TTL.
TERM_S_MIN = 1.5  # A leader that fails sooner waits out the rest of this time before retrying.


class Election:
    """One replica's candidacy in a leader election.

    All replicas pass a client for the same space and the same lease `name`. `holder` is a label
    that shows operators which replica leads. It need not be unique, because a random suffix is
    appended: a replica that was presumed dead and its replacement can share a label. `ttl_s` is the
    lease TTL, and so bounds how long a crashed leader delays its successor.

    `keeper` is the `StateClient`. The caller keeps it open while the election is in use.
    """

    def __init__(self, keeper: StateClient, name: str, holder: str, ttl_s: float = TTL_S) -> None:
        self._client, self._name, self._ttl_s = keeper, name, ttl_s
        # A retry with this holder gets the same lease.
        self._holder = f"{holder}-{secrets.token_hex(4)}"

    @contextlib.asynccontextmanager
    async def leading(self) -> AsyncIterator["Leadership"]:
        """Wait until this replica is elected, then yield a `Leadership`. Use it with `async with`.

        The wait has no deadline and continues while the log has no leader. The lease is renewed in
        the background. Losing it sets `Leadership.lost` but does not cancel the block: the caller
        must watch the event and leave. Leaving the block releases the lease, so another replica can
        take over immediately. Call `leading` again to rejoin the election.

        If the block raises within 1.5 s of the election, the exception is delayed until that time
        has passed. Otherwise a program that always fails as leader would starve the other replicas
        and flood the log.

        Raises: Refusal BAD_NAME, BAD_DURATION, OTHER_OWNER, TOO_MANY; Denied; Disconnected.
        """
        held = await self._acquire()
        loop = asyncio.get_running_loop()
        until_s = loop.time() + TERM_S_MIN
        try:
            async with self._hold_lease(held) as leadership:
                yield leadership
        except Exception:
            await asyncio.sleep(max(0.0, until_s - loop.time()))
            raise

    @contextlib.asynccontextmanager
    async def _hold_lease(self, held: HeldLease) -> AsyncIterator["Leadership"]:
        """Renew the lease while the block runs and release it afterwards."""
        leadership = Leadership(held)
        renewing = asyncio.get_running_loop().create_task(self._renew(leadership))
        try:
            yield leadership
        finally:
            renewing.cancel()
            await asyncio.wait([renewing])
            leadership.lost.set()
            with contextlib.suppress(QuorateError):
                await self._client.release(leadership.held)

    async def _acquire(self) -> HeldLease:
        """Acquire the lease, retrying until it is granted and has not yet expired locally."""
        loop = asyncio.get_running_loop()
        while True:
            try:
                held = await self._client.acquire(self._name, self._holder, self._ttl_s)
                if held.until_s > loop.time():
                    return held
                continue  # The response came too late. Acquiring again renews the lease.
            except Refusal as refusal:
                if refusal.reason != "HELD":
                    raise
            except TimedOut:
                continue  # The log has no leader. Acquiring is idempotent, so a retry is safe.
            await asyncio.sleep(self._ttl_s / RETRIES)

    async def _renew(self, leadership: "Leadership") -> None:
        """Renew the lease until a renewal is refused or the lease expires first."""
        loop = asyncio.get_running_loop()
        try:
            while True:
                left_s = max(0.0, leadership.held.until_s - loop.time())
                await asyncio.sleep(min(self._ttl_s, left_s) / RETRIES)
                async with asyncio.timeout_at(leadership.held.until_s):
                    leadership.held = await self._client.renew(leadership.held)
        except (QuorateError, TimeoutError):
            return
        finally:
            leadership.lost.set()


class Leadership:
    """One term as leader, yielded by `Election.leading`.

    `lost` is an `asyncio.Event` that is set when the lease can no longer be relied on. `held` is
    the current lease. A paused process can see `lost` late, so pass `held` to each write
    (`held=[leadership.held]`): the log then refuses the write if the lease has ended.
    """

    def __init__(self, held: HeldLease) -> None:
        self.held = held
        self.lost = asyncio.Event()

    @property
    def token(self) -> int:
        """The fencing token of this term. It increases with each new leader."""
        return self.held.token
