"""Listings of the state for operators. A view shares no mutable data with the state."""

from collections.abc import Callable, Iterable, Iterator, Set
from dataclasses import dataclass
from heapq import nsmallest
from itertools import chain, islice
from typing import Any, TypeVar

from master.allocator.role_tree import lineage, sum_up
from master.core.agents.inverse_offers import answers_of
from master.core.agents.maintenance import view_window
from master.core.allocation.demand_state import TASKS, wanted_by_role
from master.core.records import Agent, Framework, Offer, Task
from master.core.state import (
    State,
    charge,
    charged_by_role,
    offered_of,
    shared_capacity,
    wall_time_of,
    weight_of,
)
from master.core.views.unreachable import reachable_allocated
from protocol.messages.operator import (
    AgentView,
    FrameworkView,
    OfferView,
    PolicyView,
    QuotaView,
    RoleView,
    TaskView,
    WindowView,
)
from protocol.messages.values import Quantity
from protocol.model.ids import AgentId, FrameworkId, task_key
from protocol.model.quantities import listed_quantities
from protocol.resources import EMPTY, Resources, dominant_share

Amounts = dict[str, int]
T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Page:
    """Selects at most `count_max` records with ids greater than `after`, in id order.

    Views are built only for the selected records, so listing a large cluster does not stall the
    event loop. Tasks are ordered by launch number, and `after` is then a launch number.
    If `is_shown` is given, it selects the records first.
    """

    after: str
    count_max: int
    is_shown: Callable[[Any], bool] | None = None

    def take(self, records: Iterable[T], key: Callable[[T], str]) -> list[T]:
        later = (each for each in records if key(each) > self.after)
        return nsmallest(self.count_max, self._shown(later), key=key)

    def take_tasks(self, live: Iterable[Task], past: Iterable[Task]) -> list[Task]:
        """Select a page of tasks. `live` must already be in launch order."""
        after = int(self.after) if self.after.isdecimal() else 0
        first = islice(self._shown(task for task in live if task.launch > after), self.count_max)
        others = nsmallest(
            self.count_max,
            self._shown(task for task in past if task.launch > after),
            key=_launch_of,
        )
        return sorted((*first, *others), key=_launch_of)[: self.count_max]

    def _shown(self, records: Iterable[T]) -> Iterable[T]:
        return records if self.is_shown is None else filter(self.is_shown, records)


def view_agents(state: State, page: Page | None = None) -> tuple[AgentView, ...]:
    agents: Iterable[Agent] = state.agents.values()
    if page is not None:
        agents = page.take(agents, _id_of)
    return tuple(view_agent(state, agent) for agent in agents)


def view_frameworks(
    state: State, *, is_all: bool, page: Page | None = None
) -> tuple[FrameworkView, ...]:
    """List the frameworks, including removed ones if `is_all`."""
    frameworks: Iterable[Framework] = (
        each for each in state.frameworks.values() if is_all or not each.is_removed
    )
    if page is not None:
        frameworks = page.take(frameworks, _id_of)
    return tuple(_view_framework(state, framework) for framework in frameworks)


def view_tasks(
    state: State,
    *,
    is_all: bool,
    framework_id: str = "",
    task: str = "",
    agent_id: str = "",
    page: Page | None = None,
) -> tuple[TaskView, ...]:
    """List tasks in launch order, filtered by framework, agent or name (`[framework/]task`).

    Ended tasks are included if `is_all` is set or a name is given.
    """
    owner, slash, task_id = task.rpartition("/")
    if slash:
        framework_id = framework_id or owner
    is_all = is_all or bool(task)
    candidates = _live_tasks(state, framework_id)
    if not is_all and not framework_id and (agent := state.agents.get(AgentId(agent_id))):
        # Monitoring asks this for every agent, so it must not scan the whole cluster.
        candidates = sorted((state.tasks[key] for key in agent.tasks), key=_launch_of)
    live = (
        each
        for each in candidates
        if (is_all or not each.is_ended)
        and (not task or each.task_id == task_id)
        and agent_id in ("", each.agent_id)
    )
    past = (
        each
        for each in (_past_tasks(state, framework_id) if is_all else ())
        if (not task or each.task_id == task_id) and agent_id in ("", each.agent_id)
    )
    if page is not None:
        found = page.take_tasks(live, past)
    else:
        found = sorted((*live, *past), key=_launch_of)
    return tuple(view_task(state, each) for each in found)


def view_offers(state: State, page: Page | None = None) -> tuple[OfferView, ...]:
    offers: Iterable[Offer] = state.soft.offers.values()
    if page is not None:
        offers = page.take(offers, _id_of)
    return tuple(_view_offer(state, offer) for offer in offers)


def view_roles(
    state: State, page: Page | None = None, excludes: Set[str] = frozenset()
) -> tuple[RoleView, ...]:
    """List the roles that have frameworks, allocations, settings, reservations or bookings.

    Ancestors are listed before their sub-roles, and a role's totals include its sub-roles.
    Resources in `excludes` do not count towards shares.
    """
    frameworks: dict[str, int] = {}
    for framework in state.frameworks.values():
        for role in () if framework.is_removed else framework.roles:
            frameworks[role] = frameworks.get(role, 0) + 1
    held = sum_up(state.allocated)
    reachable = sum_up(reachable_allocated(state))  # The capacity omits unreachable agents too.
    ordered = (state.weights, state.quotas, state.policies, state.reserved)
    booked = (booking.role for booking in state.bookings.values())
    named = dict.fromkeys(chain(frameworks, state.allocated, *ordered, booked))
    names = sorted({branch for role in named for branch in lineage(role)})
    if page is not None:
        names = page.take(names, str)
    total = Resources(shared_capacity(state, excludes))
    wanted = sum_up(wanted_by_role(state))
    views = []
    for role in names:
        asked = wanted.get(role, {})
        allocated = Resources(held.get(role, {}))
        share, dominant = dominant_share(Resources(reachable.get(role, {})), total)
        views.append(
            RoleView(
                role=role,
                weight_milli=weight_of(state, role),
                frameworks=frameworks.get(role, 0),
                allocated=allocated,
                dominant_share_millionths=share,
                dominant_resource=dominant,
                wanted=listed_quantities({key: asked[key] for key in asked if key != TASKS}),
                wanted_tasks=asked.get(TASKS, 0),
            )
        )
    return tuple(views)


def view_quotas(state: State, page: Page | None = None) -> tuple[QuotaView, ...]:
    """List the quotas with the used and offered amounts of the resources that they name."""
    names = sorted(state.quotas)
    if page is not None:
        names = page.take(names, str)
    used = sum_up(charged_by_role(state, is_offered=False))
    held = sum_up(charged_by_role(state))
    views = []
    for role in names:
        quota = state.quotas[role]
        mine, all_ = used.get(role, {}), held.get(role, {})
        bounded = sorted({**quota.guarantee, **quota.limit})
        views.append(
            QuotaView(
                role=role,
                guarantee=listed_quantities(quota.guarantee),
                limit=listed_quantities(quota.limit),
                used=tuple(Quantity(name, mine.get(name, 0)) for name in bounded),
                offered=tuple(
                    Quantity(name, all_.get(name, 0) - mine.get(name, 0)) for name in bounded
                ),
            )
        )
    return tuple(views)


def view_policies(state: State, page: Page | None = None) -> tuple[PolicyView, ...]:
    names = sorted(state.policies)
    if page is not None:
        names = page.take(names, str)
    return tuple(
        PolicyView(role, listed_quantities(each.least), each.sharers, each.is_open, each.reclaims)
        for role in names
        for each in (state.policies[role],)
    )


def view_windows(state: State, page: Page | None = None) -> tuple[WindowView, ...]:
    names = sorted(state.windows)
    if page is not None:
        names = page.take(names, str)
    return tuple(view_window(state, state.windows[name]) for name in names)


def agent_state(state: State, agent: Agent) -> str:
    if agent.is_unreachable:
        return "unreachable"
    if not state.soft.is_leading:
        return "unknown"  # Only the leader has connections to agents.
    return "connected" if agent.id in state.soft.agent_links else "disconnected"


def eligibility_of(agent: Agent) -> str:
    """Return the agent's scheduling eligibility, as set by operators."""
    if agent.gone:
        return "gone"
    if agent.drain:
        return "draining" if agent.tasks else "drained"
    return "deactivated" if agent.is_deactivated else "active"


def framework_state(framework: Framework) -> str:
    if framework.is_removed:
        return "removed"
    if framework.has_left:
        return "left"
    return "connected" if framework.is_connected else "disconnected"


def _id_of(record: Agent | Framework | Offer) -> str:
    return record.id


def _launch_of(task: Task) -> int:
    return task.launch


def view_agent(state: State, agent: Agent) -> AgentView:
    drain = agent.drain
    asked, accepted, declined = answers_of(state, agent.id)
    return AgentView(
        agent_id=agent.id,
        hostname=agent.hostname,
        address=agent.address,
        state=agent_state(state, agent),
        total=agent.total,
        allocated=agent.allocated,
        offered=offered_of(state, agent.id),
        attributes=agent.attributes,
        tasks=len(agent.tasks),
        registered_ns=agent.registered_ns,
        version=agent.version,
        isolation=agent.isolation,
        duty=eligibility_of(agent),
        by=drain.by if drain else "",
        drain_ns=drain.began_ns if drain else 0,
        kill_ns=wall_time_of(state, drain.kill_ns) if drain else 0,
        marks_gone=drain.marks_gone if drain else False,
        asked=asked,
        accepted=accepted,
        declined=declined,
        borrowed=agent.borrowed,
        slack=state.soft.slack.get(agent.id, EMPTY),
        used=state.soft.used.get(agent.id, EMPTY),
    )


def _view_framework(state: State, framework: Framework) -> FrameworkView:
    allocated: Amounts = {}
    for amounts in framework.allocated.values():
        charge(allocated, amounts)
    borrowed: Amounts = {}
    for amounts in framework.borrowed.values():
        charge(borrowed, amounts)
    return FrameworkView(
        framework_id=framework.id,
        name=framework.name,
        principal=framework.principal,
        user=framework.user,
        roles=framework.roles,
        state=framework_state(framework),
        tasks=framework.live,
        offers=len(state.soft.offers_by_framework.get(framework.id, ())),
        allocated=Resources(allocated),
        subscribed_ns=framework.subscribed_ns,
        failover_timeout_ns=framework.failover_timeout_ns,
        hostname=framework.hostname,
        borrowed=Resources(borrowed),
        labels=framework.labels,
        capabilities=framework.capabilities,
        web_url=framework.web_url,
        opaque=framework.opaque,
    )


def _live_tasks(state: State, framework_id: str) -> Iterable[Task]:
    """Return the tasks that have not moved to a history, in launch order."""
    if not framework_id:
        return state.tasks.values()
    framework = state.frameworks.get(FrameworkId(framework_id))
    tasks = framework.tasks if framework else ()
    return (state.tasks[task_key(framework_id, task_id)] for task_id in tasks)


def _past_tasks(state: State, framework_id: str) -> Iterator[Task]:
    for framework in state.frameworks.values():
        if framework_id in ("", framework.id):
            yield from framework.history.values()


def view_task(state: State, task: Task) -> TaskView:
    agent = state.agents.get(task.agent_id)
    return TaskView(
        status=task.status,
        description=task.description,
        role=task.role,
        agent_address=agent.address if agent else "",
        agent_hostname=agent.hostname if agent else "",
        launched_ns=task.launched_ns,
        framework_name=state.frameworks[task.framework_id].name,
        wanted=task.resize.resources if task.resize else EMPTY,
        waited_ns=task.waited_ns,
    )


def _view_offer(state: State, offer: Offer) -> OfferView:
    return OfferView(
        offer_id=offer.id,
        framework_id=offer.framework_id,
        agent_id=offer.agent_id,
        role=offer.role,
        resources=offer.resources,
        made_ns=offer.made_ns,
        hostname=state.agents[AgentId(offer.agent_id)].hostname,
        rival_of=offer.rival_of or "",
        is_revocable=offer.is_revocable,
    )
