"""The master's state (durable records and leader-local state) and its resource accounting."""

from collections.abc import Set
from dataclasses import dataclass, field

from master.allocator.allocate import Allocator
from master.allocator.demand import Demand
from master.allocator.matcher import Hold
from master.allocator.quota_tracker import Quota
from master.allocator.role_tree import WEIGHT_MILLI
from master.core.acl.records import Access
from master.core.agents.inverse_offer_state import InverseOfferState
from master.core.records import (
    Agent,
    Answer,
    BackOff,
    Declaration,
    DeclineFilter,
    Framework,
    HoldPause,
    Observer,
    Offer,
    Policy,
    Preemption,
    Task,
    Unavailability,
    Window,
    Zone,
)
from master.core.secrets.records import SecretStore
from master.core.timers import TimerKind
from master.core.uploads.records import Uploads
from protocol.messages.framework import OfferFilter, Revocable
from protocol.messages.values import Booking
from protocol.model.ids import AgentId, FrameworkId, OfferId, TaskKey
from protocol.model.reasons import Reason
from protocol.resources import EMPTY, Resources, sum_resources
from protocol.support.decision import Refused
from rlog.core.timers import Timers
from rlog.core.versions import FIRST
from rlog.kv.records import Spaces


@dataclass(slots=True)
class LeaderState:
    """Leader-local ("soft") state. It is never logged and is discarded when leadership changes.

    Snapshots contain an empty instance, so these field names are part of the snapshot format.
    """

    is_leading: bool = False
    offers: dict[OfferId, Offer] = field(default_factory=dict)  # Oldest first.
    offers_made: int = 0
    offers_taken: int = 0  # Count of shared offers that another framework accepted first.
    # The duplicates of each primary shared offer.
    rivals: dict[OfferId, dict[OfferId, None]] = field(default_factory=dict)
    # The latest offers counted in `offers_taken`.
    taken: dict[OfferId, None] = field(default_factory=dict)
    offers_by_agent: dict[AgentId, dict[OfferId, None]] = field(default_factory=dict)
    offers_by_framework: dict[FrameworkId, dict[OfferId, None]] = field(default_factory=dict)
    # Offered quantities by framework and role.
    offered: dict[FrameworkId, dict[str, dict[str, int]]] = field(default_factory=dict)
    # The reserved portion of `offered`, by role.
    drawn: dict[str, dict[str, int]] = field(default_factory=dict)
    # Sequence number of the last offer, by framework and role. It breaks ties in the sorter.
    turns: dict[FrameworkId, dict[str, int]] = field(default_factory=dict)
    refusals: dict[FrameworkId, dict[tuple[str, AgentId], DeclineFilter]] = field(
        default_factory=dict
    )
    agent_links: dict[AgentId, int] = field(default_factory=dict)
    # The random number that identifies each connected agent's process, or 0.
    agent_instances: dict[AgentId, int] = field(default_factory=dict)
    # Connected agents that support volumes.
    keepers: dict[AgentId, None] = field(default_factory=dict)
    # Connected agents that support resizing.
    resizers: dict[AgentId, None] = field(default_factory=dict)
    framework_links: dict[FrameworkId, int] = field(default_factory=dict)
    # Dirty agents, which the next allocation pass examines.
    touched: dict[AgentId, None] = field(default_factory=dict)
    # Agents whose bookings need updating.
    unbooked: dict[AgentId, None] = field(default_factory=dict)
    # Agents with resources withheld by quotas. Every pass examines them again.
    withheld: dict[AgentId, None] = field(default_factory=dict)
    # Frameworks that accept revocable resources.
    takers: dict[FrameworkId, Revocable] = field(default_factory=dict)
    travellers: dict[FrameworkId, None] = field(default_factory=dict)  # Region-aware frameworks.
    # Connected agents that support revocable tasks.
    lenders: dict[AgentId, None] = field(default_factory=dict)
    # Connected agents whose host is shutting down.
    stopping: dict[AgentId, None] = field(default_factory=dict)
    # The ports that programs outside the tasks hold, for the agents that have any.
    busy_ports: dict[AgentId, Resources] = field(default_factory=dict)
    # The last slack that each agent reported.
    slack: dict[AgentId, Resources] = field(default_factory=dict)
    # The CPUs and memory in use, as each connected agent last reported them.
    used: dict[AgentId, Resources] = field(default_factory=dict)
    # Agents with unoffered revocable resources.
    spare: dict[AgentId, None] = field(default_factory=dict)
    # Resources that the last pass left unoffered.
    idle: dict[AgentId, Resources] = field(default_factory=dict)
    # Whether all idle agents are known to be dirty, so that a further subscription can skip them.
    are_idle_dirty: bool = False
    # Resource requests by framework and role.
    demands: dict[FrameworkId, dict[str, Demand]] = field(default_factory=dict)
    filters: dict[FrameworkId, tuple[OfferFilter, ...]] = field(default_factory=dict)
    # Tasks that are being preempted.
    reclaims: dict[TaskKey, Preemption] = field(default_factory=dict)
    # Agents whose freed resources are held for a large task.
    holds: dict[AgentId, Hold] = field(default_factory=dict)
    hold_pauses: dict[FrameworkId, dict[str, HoldPause]] = field(default_factory=dict)  # By role.
    # Recent calls, for deduplication.
    made: dict[FrameworkId, dict[str, int]] = field(default_factory=dict)
    placements_made: int = 0  # Transaction placements that this leader committed.
    placements_lost: int = 0  # Transaction placements that conflicted.
    # Observers by framework and role.
    observers: dict[tuple[FrameworkId, str], Observer] = field(default_factory=dict)
    # Change counter of each agent, maintained while there are observers.
    versions: dict[AgentId, int] = field(default_factory=dict)
    # Backoff state by framework and role.
    back_offs: dict[FrameworkId, dict[str, BackOff]] = field(default_factory=dict)
    # The cached allocator. It is reset when participants, weights or capacity change.
    ledger: Allocator | None = None
    # Timed-out agents, with the time since which the guard has held each one, or 0.
    overdue: dict[AgentId, int] = field(default_factory=dict)
    asked: InverseOfferState = field(default_factory=InverseOfferState)
    held: tuple[Zone, ...] = ()  # Zones in which the guard was tripped at the last check.
    # Virtual time of the removal rate limiter. Each removal adds one interval.
    removals_counted_ns: int = 0
    clock_offset_ns: int = 0  # The log's time minus the wall clock; see `clock_offset`.
    clock_read_ns: int = 0  # The log's time at which the wall clock was last read.
    alarms: Timers[TimerKind] = field(default_factory=Timers)


@dataclass(slots=True)
class State:
    """The master's state. Everything except `soft` is the result of applying the log."""

    now_ns: int = 0  # The log's time of the latest events, set by the apply loop.
    version: int = FIRST  # The highest log version of any applied entry.
    origin: str = ""  # Distinguishes clusters of the same name. It survives recoveries.
    log_id: str = ""  # Id of the log since the last restore; empty if it is still `origin`.
    term: int = 0
    leader: str = ""
    leaderships: int = 0  # Number of takeovers. One term can have several.
    taken_over_ns: int = 0
    frameworks_next: int = 1
    launches_next: int = 1
    volumes_next: int = 1
    frameworks: dict[FrameworkId, Framework] = field(default_factory=dict)
    tokens: dict[str, FrameworkId] = field(default_factory=dict)
    agents: dict[AgentId, Agent] = field(default_factory=dict)
    gone: dict[AgentId, Declaration] = field(default_factory=dict)  # Oldest first.
    tasks: dict[TaskKey, Task] = field(default_factory=dict)  # Active or unacknowledged tasks.
    # Role weights other than 1, in thousandths.
    weights: dict[str, int] = field(default_factory=dict)
    quotas: dict[str, Quota] = field(default_factory=dict)
    policies: dict[str, Policy] = field(default_factory=dict)
    allocated: dict[str, dict[str, int]] = field(default_factory=dict)  # Quantities by role.
    capacity: dict[str, int] = field(default_factory=dict)  # Total quantities of reachable agents.
    # The reserved portion of `capacity`, by role.
    reserved: dict[str, dict[str, int]] = field(default_factory=dict)
    drawn: dict[str, dict[str, int]] = field(
        default_factory=dict
    )  # The reserved portion of `allocated`, by role.
    # Names of all range and set resources seen so far.
    counted: dict[str, None] = field(default_factory=dict)
    task_counts: dict[str, int] = field(default_factory=dict)  # Active tasks by state name.
    # All tasks ever ended, by state name.
    ended_counts: dict[str, int] = field(default_factory=dict)
    windows: dict[str, Window] = field(default_factory=dict)
    window_of: dict[AgentId, str] = field(default_factory=dict)
    guard_lifted_ns: int = 0  # The mass-failure guard is suspended until this time.
    bookings: dict[str, Booking] = field(default_factory=dict)
    spaces: Spaces = field(default_factory=Spaces)
    answers: dict[str, Answer] = field(default_factory=dict)  # By token, oldest first.
    access: Access = field(default_factory=Access)
    secrets: SecretStore = field(default_factory=SecretStore)
    uploads: Uploads = field(default_factory=dict)
    soft: LeaderState = field(default_factory=LeaderState)


def find_framework(state: State, framework_id: str) -> Framework | Refused:
    """Return the framework, or a refusal if it is unknown or removed."""
    framework = state.frameworks.get(FrameworkId(framework_id))
    if framework is None:
        return Refused(Reason.UNKNOWN_FRAMEWORK, f"framework {framework_id!r} is not known")
    if framework.is_removed:
        text = f"framework {framework_id} was removed: {framework.removal}"
        return Refused(Reason.FRAMEWORK_REMOVED, text)
    return framework


def wall_time_of(state: State, log_ns: int) -> int:
    """Convert the log's time to the leader's wall-clock time. 0 means "never" and stays 0."""
    return log_ns and log_ns - state.soft.clock_offset_ns


def log_time_of(state: State, wall_ns: int) -> int:
    """Convert the leader's wall-clock time to the log's time."""
    return wall_ns + state.soft.clock_offset_ns


def weight_of(state: State, role: str) -> int:
    """Return the role's weight in thousandths."""
    return state.weights.get(role, WEIGHT_MILLI)


def held_by_role(state: State, *, is_offered: bool = True) -> dict[str, dict[str, int]]:
    """Return each role's allocated quantities, plus its offered ones if `is_offered`."""
    held = _copied(state.allocated)
    for by_role in state.soft.offered.values() if is_offered else ():
        for role, amounts in by_role.items():
            charge(held.setdefault(role, {}), amounts)
    return held


def charged_by_role(state: State, *, is_offered: bool = True) -> dict[str, dict[str, int]]:
    """Return each role's quota consumption: all its reservations plus its unreserved usage."""
    charged = held_by_role(state, is_offered=is_offered)
    if not state.reserved and not state.drawn and not state.soft.drawn:
        return charged
    for drawn in (state.drawn, state.soft.drawn if is_offered else {}):
        for role, amounts in drawn.items():
            credit(charged[role], amounts)
    for role, amounts in state.reserved.items():
        charge(charged.setdefault(role, {}), amounts)
    return charged


def shared_capacity(state: State, excludes: Set[str]) -> dict[str, int]:
    """Return the capacity used to compute shares. It omits ranges, sets and `excludes`."""
    return {
        name: whole
        for name, whole in state.capacity.items()
        if name not in state.counted and name not in excludes
    }


def _copied(accounts: dict[str, dict[str, int]]) -> dict[str, dict[str, int]]:
    return {role: dict(amounts) for role, amounts in accounts.items()}


def offered_of(state: State, agent_id: AgentId) -> Resources:
    """Return the agent's non-revocable resources that are in open offers."""
    offer_ids = state.soft.offers_by_agent.get(agent_id)
    if offer_ids is None:
        return EMPTY
    offers = (state.soft.offers[offer_id] for offer_id in offer_ids)
    return sum_resources(
        offer.resources for offer in offers if not (offer.rival_of or offer.is_revocable)
    )


def free_of(state: State, agent: Agent) -> Resources:
    """Return the agent's resources that are unreserved, unallocated and unoffered."""
    free = agent.total - agent.allocated - offered_of(state, agent.id)
    if not agent.reservations:
        return free
    held = (volume.held for volume in agent.volumes.values())
    return free - sum_resources((*idle_of(state, agent).values(), *held))


def without_busy_ports(state: State, agent: Agent, resources: Resources) -> Resources:
    """Return the resources without the ports that other programs hold on the agent."""
    busy = state.soft.busy_ports.get(agent.id)
    return resources - (resources & busy) if busy else resources


def idle_of(state: State, agent: Agent) -> dict[str, Resources]:
    """Return the portion of each reservation that is not in a task, an offer or a volume."""
    if not agent.reservations:
        return {}
    idle = {each.id: each.resources - each.allocated for each in agent.reservations.values()}
    for offer_id in state.soft.offers_by_agent.get(agent.id, ()):
        for draw in state.soft.offers[offer_id].draws:
            idle[draw.reservation] = idle[draw.reservation] - draw.resources
    for volume in agent.volumes.values():
        idle[volume.reservation] = idle[volume.reservation] - volume.held
    return idle


def unavailability_of(state: State, agent: Agent) -> Unavailability | None:
    """Return the agent's unavailability in wall-clock time, or None without a drain or window."""
    window = state.windows.get(state.window_of.get(agent.id, ""))
    if agent.drain and not agent.drain.window:
        return Unavailability(wall_time_of(state, agent.drain.kill_ns), 0)
    return Unavailability(window.start_ns, window.end_ns) if window else None


def charge(account: dict[str, int], amounts: dict[str, int]) -> None:
    """Add scalar amounts to an account."""
    for name, amount in amounts.items():
        account[name] = account.get(name, 0) + amount


def charge_role(accounts: dict[str, dict[str, int]], role: str, amounts: dict[str, int]) -> None:
    """Add amounts to a role's account. Empty amounts do not create an account."""
    if amounts:
        charge(accounts.setdefault(role, {}), amounts)


def credit_role(accounts: dict[str, dict[str, int]], role: str, amounts: dict[str, int]) -> None:
    """Subtract amounts from a role's account, and delete the account if it becomes empty."""
    if amounts:
        credit(accounts[role], amounts)
        if not accounts[role]:
            del accounts[role]


def charge_revocable(
    state: State, framework_id: FrameworkId, role: str, amounts: dict[str, int]
) -> None:
    """Charge revocable resources to a framework in the cached revocable allocator, if any."""
    if state.soft.ledger is not None and state.soft.ledger.revocable is not None:
        state.soft.ledger.revocable.charge(framework_id, role, amounts)


def credit_revocable(
    state: State, framework_id: FrameworkId, role: str, amounts: dict[str, int]
) -> None:
    """Undo `charge_revocable`."""
    if state.soft.ledger is not None and state.soft.ledger.revocable is not None:
        state.soft.ledger.revocable.credit(framework_id, role, amounts)


def credit(account: dict[str, int], amounts: dict[str, int]) -> None:
    """Subtract scalar amounts from an account, and delete entries that reach zero."""
    for name, amount in amounts.items():
        left = account[name] - amount
        assert left >= 0, name
        if left:
            account[name] = left
        else:
            del account[name]
