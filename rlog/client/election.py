"""An election among the replicas of a program: one leads, by a lease it keeps renewing."""

import asyncio
import contextlib
import secrets
from collections.abc import AsyncIterator

from protocol.errors import Fault, TimedOut
from rlog.client.keeper import Held, Keeper
from rlog.client.requests import Refusal

TTL_S = 1.5  # how long a leader that vanished stands in the way
RETRIES = 5  # within a lease's time, of those who wait and of the one who renews
REIGN_S_MIN = 1.5  # who fails sooner stands back for the rest, so that it is not elected all day


class Election:
    """One replica's part in it.

    `holder` tells people who leads; any number of replicas may have the same, such as one that was
    taken for dead and the one that was started for it.
    """

    def __init__(self, keeper: Keeper, name: str, holder: str, ttl_s: float = TTL_S) -> None:
        self._keeper, self._name, self._ttl_s = keeper, name, ttl_s
        self._holder = f"{holder}-{secrets.token_hex(4)}"  # who asks again is given the same lease

    @contextlib.asynccontextmanager
    async def leading(self) -> AsyncIterator["Leadership"]:
        """Wait until this replica leads; leave the block when `Leadership.lost` is set.

        Leaving it gives the lease back, so that another can lead at once. An error that ends it
        soon after it began goes on a little later: a program that fails whenever it leads, and
        begins anew, would keep others from leading and the log from resting.
        """
        held = await self._win()
        loop = asyncio.get_running_loop()
        until_s = loop.time() + REIGN_S_MIN
        try:
            async with self._reign(held) as leadership:
                yield leadership
        except Exception:
            await asyncio.sleep(max(0.0, until_s - loop.time()))
            raise

    @contextlib.asynccontextmanager
    async def _reign(self, held: Held) -> AsyncIterator["Leadership"]:
        """Renew the lease meanwhile, and give it back."""
        leadership = Leadership(held)
        renewing = asyncio.get_running_loop().create_task(self._renew(leadership))
        try:
            yield leadership
        finally:
            renewing.cancel()
            await asyncio.wait([renewing])
            leadership.lost.set()
            with contextlib.suppress(Fault):
                await self._keeper.release(leadership.held)

    async def _win(self) -> Held:
        """Return a lease that may be relied on now: one that was long in coming is over."""
        loop = asyncio.get_running_loop()
        while True:
            try:
                held = await self._keeper.acquire(self._name, self._holder, self._ttl_s)
                if held.until_s > loop.time():
                    return held
                continue  # who holds it already is given it anew
            except Refusal as refusal:
                if refusal.reason != "HELD":
                    raise
            except TimedOut:
                continue  # nobody leads; whether it was heard or not, asked again it is the same
            await asyncio.sleep(self._ttl_s / RETRIES)

    async def _renew(self, leadership: "Leadership") -> None:
        """Renew until that fails for as long as the lease may be relied on."""
        loop = asyncio.get_running_loop()
        try:
            while True:
                left_s = max(0.0, leadership.held.until_s - loop.time())
                await asyncio.sleep(min(self._ttl_s, left_s) / RETRIES)
                async with asyncio.timeout_at(leadership.held.until_s):
                    leadership.held = await self._keeper.renew(leadership.held)
        except (Fault, TimeoutError):
            return
        finally:
            leadership.lost.set()


class Leadership:
    """While `lost` is not set, nobody else leads; transactions fenced by `held` are safe anyway."""

    def __init__(self, held: Held) -> None:
        self.held = held
        self.lost = asyncio.Event()

    @property
    def token(self) -> int:
        """Grows from leader to leader: what fences effects elsewhere."""
        return self.held.token
