"""Choose the nodes that shrink or leave so that a service's waiting tasks fit."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from protocol.constraints import is_admitted
from protocol.messages.values import Constraint
from schedulers.elastic.policy.state import ClusterState, NodeState, removal_order
from schedulers.elastic.sizes import Size
from schedulers.sdk.placement import Host
from schedulers.sdk.yielding import is_named

TASKS_MAX = 200  # in one round; the rest follow once these are launched


@dataclass(frozen=True, slots=True)
class Claim:
    """Tasks that another framework has requested and not yet launched."""

    framework: str
    role: str
    size: Size
    count: int = 1
    constraints: tuple[Constraint, ...] = ()
    others: Mapping[str, int] = field(default_factory=dict)  # Amounts that nodes cannot give up.

    def concerns(self, cluster: ClusterState) -> bool:
        """Return whether the cluster yields to the claim's framework, role or a parent role."""
        return is_named(cluster.definition.scaling.yield_to, self.framework, self.role)


@dataclass(slots=True)
class Room:
    """The resources that clusters give up."""

    targets: dict[str, Size] = field(default_factory=dict)  # The nodes that shrink at once.
    removed: list[str] = field(default_factory=list)  # The nodes that must leave soon.
    held: set[str] = field(default_factory=set)  # The agents on which no cluster may grow.


@dataclass(slots=True)
class _Option:
    """One way to fit one task. `lost` is the size of the work that it interrupts."""

    agent_id: str
    free: Size
    targets: dict[str, Size] = field(default_factory=dict)
    removed: list[str] = field(default_factory=list)
    lost: Size = field(default_factory=Size)

    @property
    def cost(self) -> tuple[float, ...]:
        return (self.lost.cpus, self.lost.mem_mib, len(self.removed), len(self.targets))


Donor = tuple[ClusterState, NodeState]


def make_room(
    claims: Sequence[Claim], clusters: Sequence[ClusterState], hosts: Sequence[Host]
) -> Room:
    """Fit each claimed task on the agent where that interrupts the least work.

    Nothing is given up for a task that would not fit even then. ApplicationMasters, critical
    containers and running builds are never interrupted.
    """
    room, budget = Room(), TASKS_MAX
    free = {host.agent_id: Size.of(host.free) for host in hosts}
    donors: dict[str, list[Donor]] = {}
    for cluster in clusters:
        for node in cluster.nodes:
            donors.setdefault(node.agent_id, []).append((cluster, node))
    for claim in claims:
        agents = [
            host.agent_id
            for host in hosts
            if all(host.free.quantities.get(name, 0) >= each for name, each in claim.others.items())
            and is_admitted(claim.constraints, host.agent_id, host)
        ]
        for _ in range(min(claim.count, budget)):
            best = _best_option(claim, agents, free, donors, room)
            if best is None:
                break
            budget -= 1
            free[best.agent_id] = best.free - claim.size
            room.targets |= best.targets
            room.removed += best.removed
            room.held.add(best.agent_id)
    return room


def _best_option(
    claim: Claim,
    agents: Sequence[str],
    free: dict[str, Size],
    donors: dict[str, list[Donor]],
    room: Room,
) -> _Option | None:
    if roomy := next((each for each in agents if free[each].contains(claim.size)), None):
        return _Option(roomy, free[roomy])
    options = []
    for agent in filter(donors.__contains__, agents):
        willing = [
            (cluster, node)
            for cluster, node in donors[agent]
            if claim.concerns(cluster) and node.name not in room.removed
        ]
        willing.sort(key=lambda donor: removal_order(donor[1]))
        option = _Option(agent, free[agent])
        # A node that is leaving anyway is taken first, so that no other is removed as well.
        _remove(option, claim.size, [each for each in willing if not each[1].stays], room)
        willing = [each for each in willing if each[1].stays]
        _shrink(option, claim.size, willing, room, interrupts=False)
        _remove(option, claim.size, willing, room, interrupts=False)
        _shrink(option, claim.size, willing, room, interrupts=True)
        _remove(option, claim.size, willing, room)
        if option.free.contains(claim.size):
            options.append(option)
    return min(options, key=lambda each: each.cost, default=None)


def _capacity_of(node: NodeState, option: _Option, room: Room) -> Size:
    return option.targets.get(node.name, room.targets.get(node.name, node.capacity))


def _shrink(
    option: _Option, needed: Size, donors: Sequence[Donor], room: Room, *, interrupts: bool
) -> None:
    for cluster, node in donors:
        if not cluster.can_resize or node.report is None or node.name in option.removed:
            continue
        capacity = _capacity_of(node, option, room)
        floor = node.report.protected if interrupts else node.used
        if taken := (capacity - floor) & (needed - option.free):
            option.targets[node.name] = capacity - taken
            option.free += taken
            option.lost += taken if interrupts else Size()


def _remove(
    option: _Option, needed: Size, donors: Sequence[Donor], room: Room, *, interrupts: bool = True
) -> None:
    for cluster, node in donors:
        is_busy = node.report is not None and (node.report.containers or node.report.holds_data)
        if option.free.contains(needed) or node.name in option.removed or node.is_protected:
            continue
        if is_busy and (not interrupts or cluster.is_single_use):
            continue
        capacity = _capacity_of(node, option, room)
        option.removed.append(node.name)
        option.free += capacity + cluster.overhead
        option.lost += capacity + cluster.overhead if is_busy and node.stays else Size()
