"""Implements `quorate explain`: why a framework or a role does or does not receive offers."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from master.allocator.allocate import Allocator
from master.allocator.demand import Want
from master.allocator.drf_sorter import SHARE_UNITS, DrfSorter
from master.allocator.matcher import Hold
from master.allocator.quota_tracker import Quota, QuotaTracker
from master.allocator.role_tree import HERE, WEIGHT_MILLI, is_within, lineage, sum_up
from master.allocator.supply import Supply
from master.core.allocation.candidates import Candidates
from master.core.allocation.cycle import allocator_input
from master.core.allocation.demand_state import back_off_of, demand_of
from master.core.allocation.eligibility import Obstacle
from master.core.allocation.holds import holds_in_force
from master.core.allocation.policies import policy_of
from master.core.allocation.regions import region_of
from master.core.allocation.scarce import scarce_of
from master.core.allocation.supplies import supply_of
from master.core.frameworks.filters import describe_filters
from master.core.records import Agent, Framework
from master.core.roles.revocable import explain_revocable
from master.core.roles.revocable_pool import takes_only_revocable
from master.core.settings import Settings
from master.core.state import State, charged_by_role, free_of
from master.core.views.explain_demand import explain_demand
from master.core.views.explain_task import explain_task, find_launch
from protocol.constraints import format_constraints
from protocol.messages.operator import Explain, Finding
from protocol.model.bounds import format_duration
from protocol.model.ids import FrameworkId, TaskId
from protocol.model.quantities import format_quantities
from protocol.resources import sum_resources
from protocol.support.text import count_of

EXAMPLES_MAX = 3
NAMED_MAX = 5  # Roles or frameworks that are listed as being ahead in the offer order.
SECOND_NS = 1_000_000_000


def explain(
    settings: Settings, state: State, question: Explain, now_ns: int
) -> tuple[Finding, ...]:
    """Return the findings for the task, framework or role that the question names.

    The result is empty for an unknown framework or task.
    """
    if question.task_id:
        task = find_launch(state, FrameworkId(question.framework_id), TaskId(question.task_id))
        return () if task is None else tuple(explain_task(state, task, now_ns))
    explainer = _Explainer(state, settings, now_ns)
    if not question.framework_id:
        return tuple(explainer.explain_role(question.role))
    framework = state.frameworks.get(FrameworkId(question.framework_id))
    return () if framework is None else tuple(explainer.explain_framework(framework))


@dataclass(frozen=True, slots=True)
class _AgentReason:
    code: str
    text: str


class _Explainer:
    def __init__(self, state: State, settings: Settings, now_ns: int) -> None:
        self._state, self._now_ns = state, now_ns
        self._input = allocator_input(state, settings.fairness_excludes)
        self._order = Allocator(self._input).order()
        self._candidates = Candidates(state, settings, now_ns)
        self._quota_tracker = QuotaTracker(state.quotas, charged_by_role(state), state.capacity)
        self._holds = holds_in_force(state, now_ns)
        self._settings = settings

    def explain_framework(self, framework: Framework) -> Iterator[Finding]:
        name = framework.id
        if framework.is_removed:
            yield Finding(name, "REMOVED", f"the framework was removed: {framework.removal}")
            return
        if framework.has_left:
            yield Finding(name, "LEFT", "the scheduler has left; removal follows its last task")
            return
        if not self._state.soft.is_leading:
            yield from self._explain_leaderless(name)
        elif framework.id not in self._state.soft.framework_links:
            yield Finding(name, "NOT_CONNECTED", "the scheduler is not connected to the leader")
            return
        if held := len(self._state.soft.offers_by_framework.get(framework.id, ())):
            text = f"holds {count_of(held, 'unanswered offer')}"
            yield Finding(name, "OFFERS_OPEN", text)
        for role in framework.roles:
            if role in framework.suppressed:
                text = "offers are suppressed in this role until the framework revives them"
                yield Finding(role, "SUPPRESSED", text)
                continue
            if policy_of(self._state, role).is_open:
                yield self._explain_open(role)
                continue
            yield from self._explain_preemptions(role)
            yield from self._explain_back_off(framework.id, role)
            demand = demand_of(self._state, framework.id, role)
            if demand is not None:
                claim = framework.id, role
                yield from explain_demand(self._state, self._settings, claim, demand)
            yield from explain_revocable(self._state, framework.id, role)
            if takes_only_revocable(self._state, framework.id):
                continue
            yield from self._explain_order(role)
            yield from self._explain_rank(framework.id, role)
            yield from self._explain_quota(role)
            yield from self._explain_agents(framework.id, role)

    def _explain_leaderless(self, about: str) -> Iterator[Finding]:
        text = "the masters have no leader: offers and launches resume after an election"
        yield Finding(about, "NO_LEADER", text)

    def explain_role(self, role: str) -> Iterator[Finding]:
        inside = [
            each
            for each in self._state.frameworks.values()
            if not each.is_removed and any(role in lineage(mine) for mine in each.roles)
        ]
        text = f"{count_of(len(inside), 'framework')} in this role or its sub-roles"
        yield Finding(role, "FRAMEWORKS", text, len(inside), _named(each.id for each in inside))
        wanting = {claim.role for claim in self._input.claimants}
        if not self._state.soft.is_leading:
            yield from self._explain_leaderless(role)
        elif not any(role in lineage(each) for each in wanting):
            yield Finding(role, "NOBODY_WANTS", "no connected framework wants offers in this role")
        elif policy_of(self._state, role).is_open:
            yield self._explain_open(role)
        elif role in wanting:
            yield from self._explain_order(role)
        yield from self._explain_quota(role)

    def _explain_open(self, role: str) -> Finding:
        text = "open role: frameworks use transactions, and only reserved resources are offered"
        return Finding(role, "OPEN", text)

    def _explain_order(self, role: str) -> Iterator[Finding]:
        """Report the role's position in the offer order and the shares that determine it."""
        order = list(dict.fromkeys(each for each, _ in self._order))
        if role not in order:
            return
        position = order.index(role) + 1
        before = order[: position - 1]
        shares = self._shares_of(role, order)
        text = f"position {position} of {len(order)} roles in offer order, {shares}"
        yield Finding(role, "TURN", text, len(before), _named(before, NAMED_MAX))

    def _shares_of(self, role: str, order: list[str]) -> str:
        """Format the weighted dominant shares of the role and its ancestors."""
        held, weights = self._input.held, self._input.weights_milli
        sums = sum_up(held)
        shares = DrfSorter(self._input.total)
        for branch in lineage(role):
            shares.add(branch, sums.get(branch, {}), weights.get(branch, WEIGHT_MILLI))
        branches = {branch: branch for branch in lineage(role)}
        if any(other != role and is_within(other, role) for other in order):
            shares.add(HERE, held.get(role, {}), WEIGHT_MILLI)
            branches[HERE] = "its own frameworks"
        percent = {name: f"{100 * shares.share_of(name) / SHARE_UNITS:.1f}%" for name in branches}
        if len(percent) == 1:
            return f"weighted share {percent[role]}"
        return "weighted shares: " + ", ".join(
            f"{branches[name]} at {percent[name]}" for name in percent
        )

    def _explain_preemptions(self, role: str) -> Iterator[Finding]:
        found = [key for key, each in self._state.soft.reclaims.items() if each.role == role]
        if found:
            text = f"{count_of(len(found), 'task')} being preempted for this role: {found[0]}"
            more = ", …" if len(found) > 1 else ""
            yield Finding(role, "RECLAIMING", text + more)

    def _explain_back_off(self, framework_id: FrameworkId, role: str) -> Iterator[Finding]:
        back_off = back_off_of(self._state, framework_id, role)
        if back_off is not None and back_off.is_paused:
            seconds = -(-(back_off.until_ns - self._state.now_ns) // SECOND_NS)
            text = (
                f"backed off: offers went unused {back_off.rounds} times in a row; "
                f"offers resume in {max(1, seconds)} s"
            )
            yield Finding(role, "BACKED_OFF", text)

    def _explain_rank(self, framework_id: str, role: str) -> Iterator[Finding]:
        """Report the frameworks of the same role that are ahead of this one."""
        order = [each for of_role, each in self._order if of_role == role]
        if framework_id in order and len(order) > 1:
            position = order.index(framework_id) + 1
            text = f"position {position} of {len(order)} frameworks in the role"
            before = order[: position - 1]
            yield Finding(role, "RANK", text, len(before), _named(before, NAMED_MAX))

    def _explain_quota(self, role: str) -> Iterator[Finding]:
        for branch in lineage(role):
            quota = self._state.quotas.get(branch)
            if quota is not None:
                yield from self._explain_limit(branch, quota)
        if owed := {
            name: amount for name, amount in self._quota_tracker.owed(role).items() if amount
        }:
            text = f"served first: {format_quantities(owed)} below its quota guarantee"
            yield Finding(role, "GUARANTEED", text)

    def _explain_limit(self, branch: str, quota: Quota) -> Iterator[Finding]:
        held = self._quota_tracker.held(branch)
        for name, limit in sorted(quota.limit.items()):
            has = held.get(name, 0)
            is_reached = has >= limit
            text = (
                f"{branch} has {format_quantities({name: has})} of its limit of "
                f"{format_quantities({name: limit})}"
            )
            yield Finding(branch, "LIMIT_REACHED" if is_reached else "LIMIT", text)

    def _explain_agents(self, framework_id: str, role: str) -> Iterator[Finding]:
        """Report why each agent is not offered now, grouping the agents by reason."""
        found: dict[_AgentReason, list[str]] = {}
        for agent in self._state.agents.values():
            found.setdefault(self._reason_of(agent, framework_id, role), []).append(agent.id)
        for reason, agents in sorted(found.items(), key=lambda item: -len(item[1])):
            yield Finding(role, reason.code, reason.text, len(agents), _named(agents))

    def _reason_of(self, agent: Agent, framework_id: str, role: str) -> _AgentReason:
        state = self._state
        if agent.is_unreachable:
            return _AgentReason("UNREACHABLE", "unreachable")
        if agent.id not in state.soft.agent_links and state.soft.is_leading:
            return _AgentReason("NOT_LINKED", "not connected to the leader")
        if not agent.is_active:
            return _AgentReason("NOT_ACTIVE", "deactivated or drained by an operator")
        supply = supply_of(state, agent)
        free = supply.resources
        own = tuple(
            reserved_part
            for reserved_part in supply.reserved
            if is_within(role, reserved_part.role)
        )
        if not own and not self._candidates.is_worth_offering(free):
            holders = [
                offer.framework_id
                for each in state.soft.offers_by_agent.get(agent.id, ())
                if not (offer := state.soft.offers[each]).is_revocable
            ]
            if framework_id in holders:
                return _AgentReason("OFFERED_TO_IT", "already offered to this framework")
            if holders:
                return _AgentReason("OFFERED", "offered to other frameworks, not yet answered")
            if supply.reserved:
                return _AgentReason("RESERVED", "the free resources are reserved for other roles")
            return _AgentReason("IN_USE", f"in use, less than {self._smallest()} free")
        caps: Mapping[str, int] = {}
        if state.quotas:
            caps = self._quota_tracker.caps(role, free.quantities, is_owed=False)
        supply = Supply(agent.id, free.capped(caps), own)
        if not own and not self._candidates.is_worth_offering(supply.resources):
            return _AgentReason("KEPT_BY_QUOTAS", "withheld by a quota limit or guarantee")
        back_off = back_off_of(state, FrameworkId(framework_id), role)
        if back_off is not None and back_off.is_paused:
            return _AgentReason("BACKED_OFF", "free, but the framework is backed off")
        if mismatch := self._mismatch(agent, framework_id, role, supply):
            return mismatch
        hold = self._holds.get(agent.id)
        if hold is not None and self._is_kept_out((role, framework_id), hold):
            rest = hold.rest_of(supply)
            is_usable = own or self._candidates.is_worth_offering(rest.resources)
            if not is_usable or self._candidates.part_for(framework_id, role, rest) is None:
                text = f"held for a larger task of {hold.framework_id}, which has a lower share"
                if hold.is_for_gang:
                    text = f"held for a gang of {hold.framework_id}, which later tasks overtook"
                return _AgentReason("HELD", text)
        demand = demand_of(state, FrameworkId(framework_id), role)
        if demand is not None and demand.gang is not None:
            return _AgentReason("FREE", "free: will be offered when the whole gang fits")
        if self._candidates.part_for(framework_id, role, supply) is None:
            refusal = state.soft.refusals.get(FrameworkId(framework_id), {}).get((role, agent.id))
            if refusal is None:  # Quotas leave too little for the request.
                return _AgentReason("KEPT_BY_QUOTAS", "withheld by a quota limit or guarantee")
            seconds = max(1, (refusal.until_ns - self._now_ns) // SECOND_NS)
            limit = format_duration(_rounded(seconds) * SECOND_NS)
            return _AgentReason(
                "REFUSED", f"declined for up to {limit} more; a revive clears the filter"
            )
        return _AgentReason("FREE", "free: will be offered in fair-share order")

    def _is_kept_out(self, entry: tuple[str, str], hold: Hold) -> bool:
        """Return whether the hold applies to a (role, framework) pair."""
        holder = hold.role, hold.framework_id
        if hold.is_for_gang:
            return entry != holder
        return holder in self._order and entry in self._order[self._order.index(holder) + 1 :]

    def _mismatch(
        self, agent: Agent, framework_id: str, role: str, supply: Supply
    ) -> _AgentReason | None:
        """Return why the agent does not suit the framework or its role, or None if it does."""
        demand = demand_of(self._state, FrameworkId(framework_id), role)
        wants: list[Want | None] = [None]
        if demand is not None:
            pairs = zip(demand.wants, demand.left, strict=True)
            wants = [want for want, left in pairs if left]
        if not wants:
            text = "free, but the framework has no unmet request"
            return _AgentReason("NOT_NEEDED", text)
        found = [self._candidates.obstacle(framework_id, role, supply, want) for want in wants]
        if found[0] and all(found):
            return self._describe(found[0], agent, (framework_id, role), wants[0])
        fitting = [want for want, obstacle in zip(wants, found, strict=True) if not obstacle]
        own = sum_resources(reserved_part.resources for reserved_part in supply.reserved)
        free = (free_of(self._state, agent) + own).quantities
        if fitting[0] and not any(want and want.fits(free) for want in fitting):
            least = format_quantities(fitting[0].amounts)
            return _AgentReason("TOO_SMALL", f"less than {least} free")
        if self._candidates.is_filtered(framework_id, role, supply):
            return self._describe(Obstacle.FILTERED, agent, (framework_id, role), None)
        if not self._candidates.is_large_enough(role, supply.resources):
            least = format_quantities(policy_of(self._state, role).least)
            return _AgentReason("BELOW_LEAST", f"less free than the role's minimum offer: {least}")
        return None

    def _describe(
        self, obstacle: Obstacle, agent: Agent, claim: tuple[str, str], want: Want | None
    ) -> _AgentReason:
        framework_id, role = claim
        match obstacle:
            case Obstacle.SCARCE:
                names = " or ".join(scarce_of(agent, self._settings.scarce_resources))
                text = f"offered only to frameworks that request {names}"
            case Obstacle.CONSTRAINED:
                text = (
                    f"excluded by constraint {format_constraints(want.constraints if want else ())}"
                )
            case Obstacle.OTHER_REGION:
                text = f"in region {region_of(agent)}, and the framework is not region-aware"
            case Obstacle.FILTERED:
                filters = self._state.soft.filters[FrameworkId(framework_id)]
                text = f"excluded by the offer filters: {describe_filters(filters, role)}"
        return _AgentReason(obstacle.name, text)

    def _smallest(self) -> str:
        settings = self._settings
        return format_quantities({"cpus": settings.cpus_min, "mem": settings.memory_bytes_min})


def _rounded(seconds: int) -> int:
    """Round up to one of a few steps, so that agents with similar filters are grouped."""
    return next((step for step in (1, 5, 15, 60, 300, 3600, 86_400) if seconds <= step), seconds)


def _named(names: Iterator[str] | list[str], most: int = EXAMPLES_MAX) -> tuple[str, ...]:
    return tuple(name for _, name in zip(range(most), names, strict=False))
