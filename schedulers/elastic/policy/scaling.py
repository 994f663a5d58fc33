"""Size one cluster to its work: grow and add nodes for waiting work, and release idle ones."""

from collections import Counter
from collections.abc import Sequence, Set

from protocol.resources import format_resources
from schedulers.elastic.adapters.adapter import Pending
from schedulers.elastic.policy.state import ClusterState, NodeState, Plan, removal_order
from schedulers.elastic.sizes import Size
from schedulers.sdk.placement import Host

UNITS_MAX = 5000  # units of one size that a round plans for; the rest follow in later rounds
UNLIMITED = Size(1e9, 1 << 50)


def plan_scaling(
    cluster: ClusterState, hosts: Sequence[Host] | None, held: Set[str] = frozenset()
) -> Plan:
    """Return the changes for one round. No node grows on the `held` agents.

    `hosts` is None if the agents are not known. Every size is then assumed to fit.
    """
    plan, scaling = Plan(), cluster.definition.scaling
    nodes = sorted((each for each in cluster.nodes if each.stays), key=removal_order)
    pending = [each for each in cluster.pending if not explain_misfit(cluster, each, hosts)]
    if not scaling.automatic:
        pending = []
    if cluster.is_single_use:
        needed = _serve_with_own_nodes(cluster, nodes, pending, plan)
    else:
        needed = _Packing(cluster, nodes, hosts, held, plan).serve(pending)
    _release(cluster, [each for each in nodes if each.name not in needed], len(nodes), plan)
    profile = cluster.definition.default_profile
    missing = scaling.min_nodes - (len(nodes) + len(plan.added) - len(plan.removed))
    plan.added += [(profile, cluster.definition.sizes[profile])] * missing
    return plan


def explain_misfit(cluster: ClusterState, work: Pending, hosts: Sequence[Host] | None) -> str:
    """Return why no node can ever run a unit of this work, or ""."""
    definition = cluster.definition
    if cluster.is_single_use:
        size = definition.sizes[work.profile or definition.default_profile]
    elif any(each.stays and each.size.contains(work.size) for each in cluster.nodes):
        return ""
    elif not definition.growth_limit.contains(work.size):
        return (
            f"work that needs {work.size} can never run, because nodes have at most "
            f"{definition.growth_limit}; request less, or set a larger scaling.max_profile"
        )
    else:
        size = work.size
    return explain_no_agent(cluster, size, hosts)


def explain_no_agent(cluster: ClusterState, size: Size, hosts: Sequence[Host] | None) -> str:
    """Return why no agent can hold a node of this capacity even when it is empty, or ""."""
    if not hosts or cluster.suitable(hosts, size):
        return ""
    extra = cluster.definition.node_resources
    if not any(host.total.contains(extra) for host in hosts):
        return f"no agent has {format_resources(extra)}; lower disk and gpus, or add an agent"
    if not cluster.suitable(hosts, Size()) and cluster.constraints:
        return "no agent meets the constraints; change them, or add a suitable agent"
    return (
        f"the node's task needs {size + cluster.overhead}, and no suitable agent is that large; "
        "use a smaller profile, or add a larger agent"
    )


def _serve_with_own_nodes(
    cluster: ClusterState, nodes: Sequence[NodeState], pending: Sequence[Pending], plan: Plan
) -> set[str]:
    """Give each unit of work a node, and return the existing nodes that are needed for that."""
    definition, needed = cluster.definition, set()
    waiting: Counter[str] = Counter()
    for work in pending:
        waiting[work.profile or definition.default_profile] += work.count
    for node in reversed(nodes):
        is_used = node.report is not None and (node.report.containers or node.report.is_spent)
        if waiting[node.profile] and not is_used:
            waiting[node.profile] -= 1
            needed.add(node.name)
    if cluster.starved_s >= definition.scaling.starve_s:
        for profile, count in waiting.items():
            room = definition.scaling.max_nodes - len(cluster.nodes) - len(plan.added)
            plan.added += [(profile, definition.sizes[profile])] * min(count, room)
    return needed


class _Units:
    """The units of waiting work that have no place yet, largest first."""

    def __init__(self, pending: Sequence[Pending]) -> None:
        self._counts: Counter[Size] = Counter()
        for work in sorted(pending, key=lambda each: (-each.size.mem_mib, -each.size.cpus)):
            self._counts[work.size] += min(work.count, UNITS_MAX) if work.size else 0

    def largest(self) -> Size | None:
        """Return the size of the largest unit."""
        return next((size for size, count in self._counts.items() if count), None)

    def take(self, spare: Size, count_max: int = UNITS_MAX) -> Size:
        """Remove the units that fit into `spare`, and return their total size."""
        taken = Size()
        for size in self._counts:
            while count_max and self._counts[size] and spare.contains(taken + size):
                self._counts[size] -= 1
                count_max -= 1
                taken += size
        return taken


class _Packing:
    """Places units of waiting work on the capacity that exists or can be had."""

    def __init__(
        self,
        cluster: ClusterState,
        nodes: Sequence[NodeState],
        hosts: Sequence[Host] | None,
        held: Set[str],
        plan: Plan,
    ) -> None:
        self._cluster, self._nodes, self._hosts, self._plan = cluster, nodes[::-1], hosts, plan
        self._definition = cluster.definition
        self._growing = [
            each
            for each in self._nodes
            if cluster.can_resize and each.report is not None and each.agent_id not in held
        ]
        self._free = {host.agent_id: Size.of(host.free) for host in hosts or ()}
        self._given: dict[str, Size] = {}  # The waiting work that each node is to take.

    def serve(self, pending: Sequence[Pending]) -> set[str]:
        """Plan for the work, and return the existing nodes that are needed for it."""
        for node in self._growing:
            self._return_to_size(node, has_work=bool(pending))
        units = _Units(pending)
        for node in self._nodes:
            if node.agent_id:
                self._fill(node, units, self._target(node) - node.used)
        is_starved = self._cluster.starved_s >= self._definition.scaling.starve_s
        for node in self._growing if is_starved else ():
            self._grow(node, units, self._free_on(node))
        for node in self._nodes:
            if not node.agent_id:
                self._fill(node, units, self._potential(node.capacity))
        if is_starved:
            self._add_nodes(units)
            self._grow_by_preemption(units)
        return set(self._given)

    def _target(self, node: NodeState) -> Size:
        return self._plan.targets.get(node.name, node.capacity)

    def _free_on(self, node: NodeState) -> Size:
        return UNLIMITED if self._hosts is None else self._free.get(node.agent_id, Size())

    def _potential(self, capacity: Size) -> Size:
        """Return the work that a node takes once it runs. An empty node exists in order to grow."""
        return capacity or self._definition.growth_limit

    def _set_target(self, node: NodeState, target: Size) -> None:
        self._free[node.agent_id] = self._free_on(node) - (target - self._target(node))
        if target != node.capacity:
            self._plan.targets[node.name] = target

    def _return_to_size(self, node: NodeState, *, has_work: bool) -> None:
        scaling, size = self._definition.scaling, node.size
        is_surplus = not node.is_manual and len(self._nodes) > scaling.min_nodes
        if is_surplus and scaling.automatic and node.idle_s >= scaling.idle_s and not has_work:
            size = Size()  # It stays only for its data.
        target = node.capacity + ((size - node.capacity) & self._free_on(node))
        if node.is_fixed:
            target &= size
        elif self._cluster.calm_s >= scaling.idle_s or not scaling.automatic:
            target &= size | node.used
        self._set_target(node, target)

    def _fill(self, node: NodeState, units: _Units, spare: Size) -> None:
        if node.agent_id and node.report is None:
            spare = self._potential(spare)
        if taken := units.take(spare):
            self._given[node.name] = taken

    def _grow(self, node: NodeState, units: _Units, free: Size, count: int = UNITS_MAX) -> None:
        if node.is_fixed:
            return
        target = self._target(node)
        limit = (target + free) & (self._definition.growth_limit | node.size)
        given = self._given.get(node.name, Size())
        if taken := units.take(limit - node.used - given, count):
            self._set_target(node, target | (node.used + given + taken))
            self._given[node.name] = given + taken

    def _add_nodes(self, units: _Units) -> None:
        cluster, profile = self._cluster, self._definition.default_profile
        room = self._definition.scaling.max_nodes - len(self._nodes)
        while room > len(self._plan.added) and (unit := units.largest()) is not None:
            size = self._definition.sizes[profile]
            size |= unit if size else Size()
            if self._hosts is not None:
                agents = len(cluster.suitable(self._hosts, size))
                taken = len(self._nodes) + len(self._plan.added) if cluster.is_one_per_agent else 0
                if agents <= taken:
                    return
            if not units.take(self._potential(size)):
                return
            self._plan.added.append((profile, size))

    def _grow_by_preemption(self, units: _Units) -> None:
        """Ask for one unit more than is free. The masters preempt for it if the role may."""
        totals = {host.agent_id: Size.of(host.total) for host in self._hosts or ()}
        for node in self._growing:
            most = totals.get(node.agent_id, Size()) - self._cluster.overhead
            if node.name not in self._plan.targets:
                self._grow(node, units, most - node.capacity, count=1)


def _release(cluster: ClusterState, unneeded: Sequence[NodeState], total: int, plan: Plan) -> None:
    scaling = cluster.definition.scaling
    for node in unneeded:
        report = node.report
        if report is not None and report.is_spent:
            plan.removed.append(node.name)
            continue
        is_idle = report is not None and not report.containers and not report.holds_data
        is_surplus = not node.agent_id or (is_idle and node.idle_s >= scaling.idle_s)
        may_leave = scaling.automatic and not node.is_manual
        if is_surplus and may_leave and total - len(plan.removed) > scaling.min_nodes:
            plan.removed.append(node.name)
            plan.targets.pop(node.name, None)
