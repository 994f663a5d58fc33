"""The operator's actions. Each returns whether it took place, and ends by itself after a while."""

import asyncio

from protocol.messages.operator import (
    ActivateAgent,
    DrainAgent,
    Failed,
    RemoveBooking,
    SetBooking,
)
from protocol.messages.values import Attribute, Booking
from tests.simulation.schedulers.replicas import LEASE_S

ROLES = ("web", "data")
LATER_ROLES = ("ml", "ops")
PLAIN_DRAIN_S = 600  # `agent drain` gives services this long, and kills other tasks at once.
SECOND_NS = 10**9


class Operator:
    """`roles` is the list of `--role` flags with which the schedulers were last started."""

    def __init__(self, cluster, trace, rng, agents, schedulers):
        self.roles = list(ROLES)
        self._cluster, self._trace, self._rng = cluster, trace, rng
        self._agents, self._schedulers = agents, schedulers
        self._pending: list[asyncio.Task] = []
        self._busy: set[tuple[str, str]] = set()  # Actions in progress, each with its subject.
        self.actions = {
            "drain": self.drain,
            "reboot": self.reboot,
            "book": self.book,
            "add a role": self.add_role,
            "reorder the roles": self.reorder_roles,
            "fail over a scheduler": self.fail_over,
            "pause a scheduler": self.pause,
            "fail over the masters": self.fail_over_masters,
        }
        for each in schedulers:
            each.start(self.roles)

    async def wait_until_idle(self):
        """Wait until every drain, reboot, booking and failover has ended."""
        await self._cluster.until(lambda: all(each.done() for each in self._pending))
        for each in self._pending:
            each.result()

    async def drain(self):
        if (host := self._choose_host("drain")) is None:
            return False
        deadline_s = self._rng.choice((0, 4, PLAIN_DRAIN_S, PLAIN_DRAIN_S))
        is_plain = deadline_s == PLAIN_DRAIN_S
        self._trace.note(f"drain {host} with a deadline of {deadline_s} s")
        self._agents.plain_drain = host if is_plain else ""
        deadline_ns = deadline_s * SECOND_NS
        await self._ask(
            DrainAgent(agent_id=host, deadline_ns=deadline_ns, force=True, services_only=is_plain)
        )
        self._begin("drain", host, self._undo(f"undrain {host}", ActivateAgent(agent_id=host)))
        return True

    async def book(self):
        if (host := self._choose_host("book")) is None:
            return False
        self._trace.note(f"book all of {host} for another role, and kill its tasks")
        on_host = (Attribute("name", host),)
        booking = Booking(host, "night", 1_000_000, attributes=on_host, is_killing=True)
        await self._ask(SetBooking(booking=booking))
        removal = RemoveBooking(booking_id=host)
        self._begin("book", host, self._undo(f"remove the booking of {host}", removal))
        return True

    async def reboot(self):
        if (host := self._choose_host("reboot")) is None:
            return False
        down_s = self._rng.choice((1, 4, 13))  # An agent is unreachable after ten seconds.
        self._trace.note(f"reboot {host}, which takes {down_s} s")
        self._begin("reboot", host, self._agents.reboot(host, down_s))
        await asyncio.sleep(0)
        return True

    async def add_role(self):
        if not (new := [each for each in LATER_ROLES if each not in self.roles]):
            return False
        self.roles.insert(self._rng.randint(0, len(self.roles)), new[0])
        return await self.restart_schedulers()

    async def reorder_roles(self):
        self.roles.append(self.roles.pop(0))
        return await self.restart_schedulers()

    async def restart_schedulers(self):
        self._trace.note(f"restart all schedulers with the roles {', '.join(self.roles)}")
        for each in self._schedulers:
            self._replace(each)
        return True

    async def fail_over(self, replicas=None):
        replicas = replicas or self._rng.choice(self._schedulers)
        self._trace.note(f"kill the leader of {replicas.name}")
        self._replace(replicas)
        return True

    async def pause(self):
        """Stop a leader for longer than its lease, so that it resumes beside its successor."""
        replicas = self._rng.choice(self._schedulers)
        await replicas.wait_for_leader()
        if any(action == "masters" for action, _ in self._busy):
            return False  # The paused replica could lead again.
        self._trace.note(f"pause the leader of {replicas.name}")
        self._begin("pause", replicas.current.host, self._pause(replicas.current.host))
        replicas.start(self.roles)
        self._pending.append(asyncio.create_task(replicas.record_outage()))
        await asyncio.sleep(0)
        return True

    async def fail_over_masters(self):
        if any(action in ("masters", "pause") for action, _ in self._busy):
            return False
        host = await self._cluster.leading_master()
        self._trace.note(f"kill the leading master {host}")
        self._cluster.kill(host)
        self._begin("masters", host, self._restart_master(host))
        self._pending += (asyncio.create_task(each.record_outage()) for each in self._schedulers)
        return True

    def _choose_host(self, action):
        """Return a host with tasks. Each action affects one host at a time."""
        hosts = [each.name for each in self._cluster.agents if each.tasks]
        if not hosts or any(busy == action for busy, _ in self._busy):
            return None
        return self._rng.choice(hosts)

    def _replace(self, replicas):
        self._cluster.kill(replicas.current.host)
        for action, host in sorted(self._busy):
            if action == "pause":  # It has the old flags, and must not lead again.
                self._cluster.kill(host)
        replicas.start(self.roles)
        self._pending.append(asyncio.create_task(replicas.record_outage()))

    def _begin(self, action, subject, rest):
        self._busy.add((action, subject))
        self._pending.append(asyncio.create_task(rest))
        self._pending[-1].add_done_callback(lambda _: self._busy.remove((action, subject)))

    async def _ask(self, request):
        await self._cluster.leading_master()
        answer = await self._cluster.ask(request)
        assert not isinstance(answer, Failed), f"the masters refused {request}: {answer}"

    async def _undo(self, text, request):
        await asyncio.sleep(self._rng.uniform(3, 12))
        await self._ask(request)
        self._trace.note(text)

    async def _pause(self, host):
        self._cluster.pause(host, LEASE_S + 2)
        await asyncio.sleep(LEASE_S + 4)
        self._cluster.kill(host)

    async def _restart_master(self, host):
        await asyncio.sleep(self._rng.choice((0.5, 2, LEASE_S + 1)))
        self._cluster.start_master(host)
        await self._cluster.leading_master()
        self._trace.note(f"{host} is back")
