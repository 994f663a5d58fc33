"""Timeouts, intervals and limits of the master's core."""

from dataclasses import dataclass, field

from master.core.acl.records import FilePrincipals
from rlog.kv.records import SpaceLimits

SECOND_NS = 1_000_000_000
DAY_NS = 86_400 * SECOND_NS


@dataclass(frozen=True, slots=True)
class Settings:
    """Parameters of `decide`. They may differ between masters, so `apply` never reads them."""

    # Time that an agent may be disconnected before it is marked unreachable.
    agent_timeout_ns: int = 10 * SECOND_NS
    # Average minimum interval between two agents being marked unreachable or removed.
    removal_interval_ns: int = SECOND_NS
    # Number of agents that may be marked unreachable or removed in one burst.
    removals_burst: int = 20
    # Thousandths of the agents, in the cluster or in one zone, that may be disconnected before the
    # mass-failure guard trips.
    absent_milli_max: int = 330
    # Minimum number of disconnected agents that trips the guard, unless all agents are
    # disconnected.
    absent_min: int = 3
    # Interval at which a tripped mass-failure guard is evaluated again.
    guard_check_interval_ns: int = 2 * SECOND_NS
    # Period within which agent failures count as one mass failure.
    absence_window_ns: int = 600 * SECOND_NS
    # Name of the agent attribute that identifies an agent's zone.
    zone_attribute: str = "zone"
    # Region of the masters. Agents in other regions are offered only to region-aware frameworks.
    region: str = ""
    # Time that an agent may be unreachable before it is removed and its tasks are reported GONE.
    agent_removal_ns: int = 7 * DAY_NS
    # Minimum time that a framework has to reconnect to a new leader.
    framework_grace_ns: int = 60 * SECOND_NS
    # Age at which an unanswered offer is rescinded.
    offer_timeout_ns: int = 60 * SECOND_NS
    # Age at which an unrequested offer is rescinded if another framework requests its resources.
    offer_yield_ns: int = 2 * SECOND_NS
    # Age at which an unrequested offer is rescinded if another framework holds no offers.
    offer_turn_ns: int = 10 * SECOND_NS
    # Time for which freed resources are first held for a large task that is next in the fair-share
    # order. 0 disables holds.
    hold_ns: int = 15 * SECOND_NS
    # Delay between a resource request and the first preemption on its behalf.
    preemption_delay_ns: int = 2 * SECOND_NS
    # Interval between preemption rounds. Each round makes room for one task.
    preemption_interval_ns: int = SECOND_NS
    # Time between a task's preemption notice and its kill.
    reclaim_grace_ns: int = 10 * SECOND_NS
    # Duration of a decline filter when the framework specifies none.
    refuse_default_ns: int = 5 * SECOND_NS
    # Longest decline filter that a framework may specify.
    refuse_max_ns: int = 365 * DAY_NS
    # Longest failover timeout that a framework may specify.
    failover_max_ns: int = 10 * 365 * DAY_NS
    # Longest kill grace period that a caller may specify.
    grace_max_ns: int = DAY_NS
    # Delay before an allocation pass, so that one pass handles a batch of changes.
    allocation_delay_ns: int = SECOND_NS // 200
    # Interval at which a launch is resent until the agent reports on the task.
    launch_resend_ns: int = 5 * SECOND_NS
    # Interval at which a kill or a resize is resent until the agent completes it.
    kill_resend_ns: int = 5 * SECOND_NS
    # Interval at which unacknowledged task and operation updates are resent to a framework.
    update_resend_ns: int = 10 * SECOND_NS
    # Interval at which a volume change is resent until the agent confirms it.
    volume_resend_ns: int = 5 * SECOND_NS
    # Maximum number of timers fired in one tick. It keeps an event-loop iteration short.
    tick_timers_max: int = 512
    # Number of events after which a tick ends, to keep its log entry small. The events for one
    # agent's tasks stay together and may exceed it.
    tick_events_max: int = 256
    # Maximum number of agents examined in one allocation pass (about 30 ms).
    pass_agents_max: int = 1000
    # Order in which roles and frameworks receive offers: "drf" or weighted "random".
    sorter: str = "drf"
    # Resources that are ignored when dominant shares are computed.
    fairness_excludes: frozenset[str] = frozenset()
    # Resources whose agents are offered only to frameworks that request them.
    scarce_resources: frozenset[str] = frozenset()
    # Maximum number of agents withheld by quotas that one pass examines again. Further passes
    # follow as long as they make offers.
    pass_withheld_max: int = 64
    # Maximum number of idle agents examined while a resource request is decided (about 1 ms).
    request_agents_max: int = 2000
    # Maximum number of offers made in direct response to a request. Later passes make the rest.
    request_offers_max: int = 64
    # Minimum CPU in an offer, in thousandths of a CPU. Less cannot run a task.
    cpus_min: int = 10
    # Minimum memory in an offer. Less cannot run a task.
    memory_bytes_min: int = 32 << 20
    # Maximum number of agents in the cluster.
    agents_max: int = 50_000
    # Maximum number of reservations on one agent. Each offer may list all of them.
    agent_reservations_max: int = 100
    # Maximum number of bookings in the cluster.
    bookings_max: int = 1000
    # Maximum number of agents whose bookings are updated in one tick.
    booking_agents_max: int = 200
    # Maximum number of volumes on one agent.
    agent_volumes_max: int = 100
    # Maximum number of pending or unacknowledged operations of one framework.
    framework_operations_max: int = 1000
    # Longest TTL of a reservation. It also bounds a booking's lead time and window.
    ttl_max_ns: int = 10 * 365 * DAY_NS
    # Maximum number of frameworks, including removed ones that are still on record.
    frameworks_max: int = 10_000
    # Maximum number of roles with a weight. The same limit applies to quotas and to policies.
    roles_max: int = 10_000
    # Maximum number of active or unacknowledged tasks in the cluster.
    tasks_max: int = 500_000
    # Maximum number of active or unacknowledged tasks of one framework.
    framework_tasks_max: int = 100_000
    # Maximum total size of one framework's task descriptions. It allows over 1 KiB per task.
    framework_bytes_max: int = 128 << 20
    # The principals of the credentials file. None disables authorization, as `--insecure` does.
    file_principals: FilePrincipals | None = None
    # Limits of the key-value spaces.
    spaces: SpaceLimits = field(default_factory=SpaceLimits)
