"""An operator that changes how roles are offered anything, and books parts of agents for them."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

from master.core.allocation.policies import NONE
from master.core.state import State
from protocol.messages.operator import RemoveBooking, SetBooking, SetPolicy
from protocol.messages.values import Attribute, Booking
from protocol.transport.operator_client import OperatorClient
from tests.simulation.actors.quota_operator import ROLES, OperatorHost, Setting
from tests.simulation.actors.transaction_scheduler import ROLE as PLANNED
from tests.simulation.cluster.checkers import BrokenPromiseError
from tests.simulation.cluster.cluster import EPOCH_NS, Cluster

POLICIES = ((1, False), (3, False), (1, True), (2, True))  # sharers, and whether it reclaims
SHARES = (0, 100_000, 300_000)  # millionths of every agent; 0: no booking
SECOND_NS = 1_000_000_000
EVERY_MINUTE = "* * * * *"
RACK = Attribute("rack", "r1")


class RulerHost(OperatorHost):
    """One operator's machine. Nobody else sets policies or books."""

    def __init__(self, cluster: Cluster, name: str, seen: Counter[str]) -> None:
        super().__init__(cluster, name, seen)
        self._policies = {role: Setting(POLICIES[0]) for role in ROLES}
        self._bookings = {role: Setting(0) for role in ROLES}
        self._open = Setting(False)  # whether the planned role is

    @property
    def left(self) -> object:
        return "bookings to be removed"

    async def act(self, client: OperatorClient) -> None:
        """Change one thing; in the end, book nothing any more."""
        role = self._rng.choice(ROLES)
        if self._is_ending:
            for each in ROLES:
                await self._book(client, each, 0)
            self._is_done = all(self._bookings[each].certain == 0 for each in ROLES)
        elif (dice := self._rng.random()) < 0.2:
            is_open = self._rng.random() < 0.8
            request = SetPolicy(role=PLANNED, sharers=1, is_open=is_open)
            await self._set(client, self._open, is_open, request)
        elif dice < 0.5:
            policy = sharers, reclaims = self._rng.choice(POLICIES)
            request = SetPolicy(role=role, sharers=sharers, reclaims=reclaims)
            await self._set(client, self._policies[role], policy, request)
        else:
            await self._book(client, role, self._rng.choice(SHARES))

    async def _book(self, client: OperatorClient, role: str, share: int) -> None:
        setting, name = self._bookings[role], role.replace("/", "-")
        if share:
            booking = self._terms(Booking(name, role, share_millionths=share))
            await self._set(client, setting, share, SetBooking(booking=booking))
            if booking.end_ns:
                setting.possible.add(0)  # in time, by itself
        elif setting.certain != 0 or setting.possible:
            # A removal that was decided, and not answered, is refused when it is asked for again.
            await self._set(client, setting, 0, RemoveBooking(booking_id=name), "UNKNOWN_BOOKING")

    def _terms(self, booking: Booking) -> Booking:
        """Say when it is, and where: at once and for ever, once, or every minute."""
        now_ns = EPOCH_NS + int(self.cluster.loop.time() * SECOND_NS)
        begin_ns = now_ns + self._rng.choice((0, 1, 4)) * SECOND_NS
        times = self._rng.choice(
            (
                {},
                {"begin_ns": begin_ns, "end_ns": begin_ns + 3 * SECOND_NS},
                {"cron": EVERY_MINUTE, "duration_ns": self._rng.choice((5, 50)) * SECOND_NS},
            )
        )
        return replace(
            booking,
            attributes=self._rng.choice(((), (RACK,))),
            is_killing=self._rng.random() < 0.3,
            lead_ns=self._rng.choice((0, 2 * SECOND_NS)),
            **times,
        )

    def judge(self, state: State) -> None:
        """Check that what was acknowledged is so."""
        if not self._open.allows(is_open := state.policies.get(PLANNED, NONE).is_open):
            raise BrokenPromiseError(f"whether {PLANNED} is open is {is_open}")
        for role in ROLES:
            booking = state.bookings.get(role.replace("/", "-"))
            policy = state.policies.get(role, NONE)
            found = {
                "policy": (self._policies[role], (policy.sharers, policy.reclaims)),
                "booking": (self._bookings[role], booking.share_millionths if booking else 0),
            }
            for name, (setting, value) in found.items():
                if not setting.allows(value):
                    text = f"the {name} of {role} is {value}, not {setting.certain}"
                    raise BrokenPromiseError(text)
