"""Explains why a framework's resource requests are not being met."""

from collections.abc import Iterator

from master.allocator.demand import Demand, Want
from master.core.allocation.eligibility import FrameworkRole, obstacle_of
from master.core.settings import Settings
from master.core.state import State
from master.core.views.explain_quota import find_exceeded_limit, find_quota_block
from protocol.constraints import format_constraints
from protocol.messages.operator import Finding
from protocol.model.gangs import Amounts, amounts_for, place_gang
from protocol.model.ids import AgentId
from protocol.model.quantities import format_quantities
from protocol.support.text import count_of

WANTS_NAMED_MAX = 5


def explain_demand(
    state: State, settings: Settings, claim: FrameworkRole, demand: Demand
) -> Iterator[Finding]:
    """Yield each request, how much of it is offered, and any shortage that blocks it."""
    _, role = claim
    pairs = [
        (want, count, left)
        for (want, count), left in zip(demand.all_left, demand.left, strict=True)
        if count
    ]
    if not pairs:
        yield Finding(role, "WANTS_NOTHING", "no resources requested in this role")
    for want, count, left in pairs[:WANTS_NAMED_MAX]:
        tasks = count_of(count, "task")
        offered = "all offered" if not left else f"{left} not offered yet"
        yield Finding(role, "DEMAND", f"requests {tasks} of {describe_want(want)}: {offered}")
    if demand.gang is not None and not demand.is_met:
        yield from _explain_gang(state, settings, claim, demand)
    for want, _, left in pairs[:WANTS_NAMED_MAX]:
        if not left:
            continue
        if text := find_shortage(state, settings, claim, want):
            yield Finding(role, "SHORTAGE", text)
        if text := find_quota_block(state, role, want):
            yield Finding(role, "QUOTA_BLOCKS", text)


def _explain_gang(
    state: State, settings: Settings, claim: FrameworkRole, demand: Demand
) -> Iterator[Finding]:
    """Report whether the gang can ever fit, and whether resources are held for it."""
    gang, role = demand.gang, claim[1]
    assert gang is not None

    def is_eligible(want: Want, agent_id: str) -> bool:
        agent = state.agents[AgentId(agent_id)]
        has_reservation = bool(agent.reservations)
        return not obstacle_of(state, settings, claim, agent, want, has_reservation=has_reservation)

    totals: dict[str, Amounts] = {key: each.total.quantities for key, each in state.agents.items()}
    total = Want(amounts_for(demand.wants, demand.counts), 1)
    fewest = -(-sum(demand.counts) // gang.per_agent) if gang.per_agent else 1
    limit = f", on at least {fewest} agents" if fewest > 1 else ""
    subject = f"the gang ({format_quantities(total.amounts)} in total{limit})"
    if place_gang(demand.wants, gang.per_agent, totals, is_eligible) is None:
        agents = count_of(len(totals), "agent")
        yield Finding(role, "GANG_TOO_LARGE", f"{subject} does not fit on the cluster's {agents}")
    elif text := find_exceeded_limit(state, role, total):
        yield Finding(role, "GANG_TOO_LARGE", f"{subject} exceeds {text}")
    elif text := find_quota_block(state, role, total, "the gang"):
        yield Finding(role, "QUOTA_BLOCKS", text)
    else:
        held = f"; {count_of(len(gang.held), 'agent')} held for it" if gang.held else ""
        yield Finding(role, "GANG_WAITING", f"{subject} waits until all of its tasks fit{held}")


def find_shortage(state: State, settings: Settings, claim: FrameworkRole, want: Want) -> str:
    """Describe the shortage if no agent can fit one task of the request. Otherwise return "".

    Resources that are offered to or reserved for other frameworks count as free, because they may
    be released.
    """
    agents = [state.agents[agent_id] for agent_id in state.soft.agent_links]
    admitted = [each for each in agents if obstacle_of(state, settings, claim, each, want) is None]
    if not admitted:
        where = f" with {format_constraints(want.constraints)}" if want.constraints else ""
        return f"no agent offers resources{where}"
    free = [(each.total - each.allocated).quantities for each in admitted]
    if any(want.fits(amounts) for amounts in free):
        return ""
    for name, amount in want.amounts.items():
        most = max(amounts.get(name, 0) for amounts in free)
        if most < amount:
            wanted, found = (format_quantities({name: each}) for each in (amount, most))
            return f"no agent offers {wanted} (the largest offer has {found.partition(':')[2]})"
    return f"no agent offers all of {format_quantities(want.amounts)} at once"


def describe_want(want: Want) -> str:
    """Format a request's task size and constraints."""
    where = f" ({format_constraints(want.constraints)})" if want.constraints else ""
    return f"{format_quantities(want.amounts)}{where}"
