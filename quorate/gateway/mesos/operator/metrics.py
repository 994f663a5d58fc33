"""The master metrics of Mesos that have a counterpart in Quorate, under their Mesos names."""

import os
import time
from collections import Counter
from collections.abc import Iterator

from master.core.state import State, charge
from protocol.messages.values import TaskState
from protocol.model.task import is_ended
from quorate.gateway.call import Call, unless_slow
from quorate.gateway.mesos.operator.listing import Listing, is_executor
from quorate.gateway.mesos.operator.process import STARTED_S
from quorate.gateway.mesos.translation.resources import write_amount

RESOURCES = ("cpus", "gpus", "mem", "disk")
LEADER_WAIT_S = 1.0

Metrics = Iterator[tuple[str, float]]


async def take_snapshot(call: Call) -> dict[str, float]:
    """Return the metrics. Without a leader, they come from this master's last state."""
    call.require("view", "")
    listing = await unless_slow(Listing.current(call), LEADER_WAIT_S) or Listing(call)
    metrics: dict[str, float] = {
        "master/elected": (await call.gateway.list_masters())[0].role == "leader",
        "master/uptime_secs": time.time() - STARTED_S,
        "master/outstanding_offers": sum(map(len, listing.offers_by_framework.values())),
        "registrar/log/recovered": not call.gateway.mirror.error,
    }
    reports = await call.gateway.agent_reports.current()
    listing = Listing(call, reports=reports)
    slack: dict[str, int] = {}
    for report in reports.values():
        charge(slack, report.slack.scalars)
    for part in (_resources(listing, slack), _agents(listing), _work(listing.state), _system()):
        metrics |= dict(part)
    return {name: float(metrics[name]) for name in sorted(metrics)}


def _resources(listing: Listing, slack: dict[str, int]) -> Metrics:
    total, used, borrowed = dict[str, int](), dict[str, int](), dict[str, int]()
    for agent in listing.agents():
        charge(total, agent.total.scalars)
        charge(used, agent.allocated.scalars)
        charge(borrowed, agent.borrowed.scalars)
    for name in RESOURCES:
        for infix, whole, part in (("", total, used), ("_revocable", slack, borrowed)):
            size, in_use = (write_amount(name, each.get(name, 0)) for each in (whole, part))
            yield f"master/{name}{infix}_total", size
            yield f"master/{name}{infix}_used", in_use
            yield f"master/{name}{infix}_percent", in_use / size if size else 0


def _agents(listing: Listing) -> Metrics:
    agents = list(listing.agents())
    connected = list(filter(listing.is_connected, agents))
    active = sum(agent.is_active for agent in connected)
    yield "master/slaves_connected", len(connected)
    yield "master/slaves_disconnected", len(agents) - len(connected)
    yield "master/slaves_active", active
    yield "master/slaves_inactive", len(agents) - active
    yield "master/slaves_unreachable", len(listing.state.agents) - len(agents)


def _work(state: State) -> Metrics:
    connected = Counter(
        each.is_connected for each in state.frameworks.values() if not each.is_removed
    )
    for name in ("active", "connected"):
        yield f"master/frameworks_{name}", connected[True]
    for name in ("inactive", "disconnected"):
        yield f"master/frameworks_{name}", connected[False]
    current = Counter(task.status.state for task in state.tasks.values() if not is_executor(task))
    for each in TaskState:
        if each is not TaskState.UNKNOWN:
            count = state.ended_counts.get(each.name, 0) if is_ended(each) else current[each]
            yield f"master/tasks_{each.name.lower()}", count
    yield "master/tasks_lost", 0  # Quorate counts these tasks as dropped, gone or unreachable.


def _system() -> Metrics:
    page_bytes = os.sysconf("SC_PAGE_SIZE")
    yield "system/cpus_total", os.cpu_count() or 0
    yield "system/mem_total_bytes", os.sysconf("SC_PHYS_PAGES") * page_bytes
    yield "system/mem_free_bytes", os.sysconf("SC_AVPHYS_PAGES") * page_bytes
    for minutes, load in zip((1, 5, 15), os.getloadavg(), strict=True):
        yield f"system/load_{minutes}min", load
