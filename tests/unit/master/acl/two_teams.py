"""A secured cluster that two teams share, each with one object of every kind."""

from dataclasses import dataclass, field
from typing import Any

from protocol.messages import operator as wire
from protocol.messages.values import Booking, Quantity
from protocol.resources import parse_resources
from rlog.kv.messages import Change, Transact
from tests.unit.master.acl.secured import task

CPU = (Quantity("cpus", 1000),)
RESERVED = parse_resources("cpus:1;disk:1GiB")


@dataclass
class Teams:
    """`web-team` has framework fw-1 in role web, and `data-team` has fw-2 in role data."""

    cluster: Any
    admin: Any = None
    agent: Any = None
    schedulers: dict[str, Any] = field(default_factory=dict)  # By role.
    statuses: dict[str, Any] = field(default_factory=dict)


async def share(cluster, actions="admin"):
    """Give each team `actions` in its role, and `viewer` the set of that name in role web."""
    teams = Teams(cluster, await cluster.connect("admin"))
    await cluster.join("a1")
    teams.agent, _ = await cluster.register("a1")
    await cluster.add_user("viewer", ("viewer", "web"))
    for role in ("web", "data"):
        await cluster.add_user(f"{role}-team", (actions, role))
        scheduler, _ = await cluster.subscribe(f"{role}-team", role, token=f"token-{role}")
        teams.schedulers[role] = scheduler
        teams.statuses[role] = await cluster.launch(scheduler, teams.agent, task(f"{role}-0"))
        stored = (Change(f"key-of-{role}", f"value-of-{role}".encode()),)
        await scheduler.keep(Transact(0, f"{role}-space", changes=stored))
    for role in ("web", "data"):
        booking = Booking(f"{role}-night", role, 1000, cron="0 12 * * *", duration_ns=10**11)
        await teams.admin.do(
            wire.ReserveByOperator(0, "a1", f"{role}-disk", role, RESERVED),
            wire.ChangeVolume(0, "a1", f"{role}-volume", "create", f"{role}-disk", 1 << 25),
            wire.SetQuota(0, role, limit=(Quantity("cpus", 64_000),)),
            wire.SetPolicy(0, role, least=(Quantity("cpus", 100),)),
            wire.SetWeight(0, role, 2000),
            wire.SetBooking(0, booking),
        )
    return teams
