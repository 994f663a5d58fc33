"""One elastic cluster: its head, its services and the life cycle of its nodes."""

from collections.abc import Set
from typing import Any

from msgspec.structs import replace

from protocol.messages.values import Constraint
from schedulers.elastic.adapters.adapter import Adapter, AdapterError, Endpoint, Node
from schedulers.elastic.definition import Definition, read_constraints
from schedulers.elastic.nodes import Nodes
from schedulers.elastic.observations import Observations
from schedulers.elastic.policy.scaling import explain_misfit
from schedulers.elastic.policy.state import ClusterState, NodeState
from schedulers.elastic.records import ClusterRecord, Failure, NodeRecord
from schedulers.elastic.sizes import Size
from schedulers.elastic.specs import make_spec
from schedulers.ends import TaskEnd, classify_end, describe_end
from schedulers.sdk import (
    Backoff,
    DeclarativeScheduler,
    Instance,
    Launch,
    PlacementRule,
    Table,
    is_failure,
    stored_size,
)
from schedulers.sdk.room import INSTANCE_BYTES

BACKOFF = Backoff(max_s=60)
SPEC_BYTES = 4 << 10  # for the command and the variables that an adapter adds to a definition
DECLARING = "/declaring"  # The key of an error in declaring the instances. No node has this name.


def member_bytes_of(definition: Definition) -> int:
    """Return the stored bytes of a node or service instance, whose spec repeats the definition."""
    return stored_size(definition) + SPEC_BYTES + INSTANCE_BYTES


class Cluster:
    """Changes the stored state and the instances. `Poller` makes the calls to the adapter."""

    def __init__(
        self, scheduler: DeclarativeScheduler, table: Table[ClusterRecord], adapter: Adapter[Any]
    ) -> None:
        self.name, self.adapter = adapter.cluster, adapter
        self.scheduler, self._table = scheduler, table
        self.nodes = Nodes(scheduler, self.name, self.record.role)
        self.observed = Observations(scheduler.now)
        self.targets: dict[str, Size] = {}  # The capacities that the latest plan changes.
        self.urgent: Set[str] = frozenset()  # The nodes that shrink for a service.
        self.held: Set[str] = frozenset()  # The agents on which no node may start.
        # The calls that are failing, by node. The key "" stands for the whole system.
        self.errors: dict[str, str] = {}
        self.lacks_room = False  # The role's room in the store has held back the latest plan.
        self.head_name = f"{self.name}/head"

    @property
    def record(self) -> ClusterRecord:
        """The stored state."""
        return self._table[self.name]

    @property
    def head(self) -> Instance | None:
        """The instance of the head, if the system has one."""
        return self.scheduler.instances.get(self.head_name)

    @property
    def is_ready(self) -> bool:
        """Whether the managed system can be called."""
        return self.head.is_available if self.head else self.adapter.head_program() is None

    @property
    def is_one_per_agent(self) -> bool:
        """Whether the nodes need different agents."""
        chosen = self.record.definition.one_per_agent
        return self.adapter.is_one_per_agent if chosen is None else chosen

    def update(self, **changes: object) -> None:
        """Change fields of the stored state."""
        self._table[self.name] = replace(self.record, **changes)

    @property
    def member_bytes(self) -> int:
        """The stored bytes of one node or service instance."""
        return member_bytes_of(self.record.definition)

    @property
    def promised_bytes(self) -> int:
        """The bytes of the nodes that `min_nodes` or a request has asked for, until they exist."""
        return (self._count_missing() + self._count_undeclared()) * self.member_bytes

    def room_for_members(self) -> int:
        """Return how many nodes may be added. Those up to `min_nodes` may use the store's reserve.

        Their room was checked when the definition was accepted.
        """
        free_bytes = self.scheduler.store.free_bytes(self.record.role)
        fitting = free_bytes // self.member_bytes - self._count_undeclared()
        return max(fitting, self._count_missing())

    def require_room(self, members: int) -> None:
        """Raises: StoreFullError unless this many more nodes or service instances fit."""
        added = (members + self._count_undeclared()) * self.member_bytes if members else 0
        self.scheduler.store.require_room({self.record.role: added})

    def _count_missing(self) -> int:
        staying = sum(1 for _ in self.nodes.staying())
        return max(0, self.record.definition.scaling.min_nodes - staying)

    def _count_undeclared(self) -> int:
        return sum(self.nodes.instance_of(node.name) is None for node in self.nodes.staying())

    def find_head(self) -> None:
        """Give the adapter the head's current address."""
        self.adapter.head = endpoint_of(self.head.launch if self.head else None)

    def capacity_of(self, name: str) -> Size:
        """Return the capacity that a node's task has, or will have when it is launched."""
        if self.nodes.launch_of(name) is None:
            return self.nodes[name].size
        return Size.of(self.scheduler.resizer.size_of(name)) - self.adapter.node_overhead()

    def describe(self, node: NodeRecord) -> Node:
        """Return a node as the adapter sees it. While it shrinks, it has its target capacity."""
        capacity = self.capacity_of(node.name)
        return Node(
            node.name,
            node.profile,
            capacity & self.targets.get(node.name, capacity),
            self.record.definition.largest_size | node.size,
            endpoint_of(self.nodes.launch_of(node.name)),
            node.registration,
        )

    def state(self) -> ClusterState:
        """Return the input of the scaling policy."""
        definition, observed = self.record.definition, self.observed
        return ClusterState(
            definition,
            [self._state_of(node) for node in self.nodes.values()],
            observed.pending,
            observed.starved_s,
            observed.calm_s,
            self.adapter.node_overhead(),
            read_constraints(definition.constraints),
            self.adapter.can_resize,
            self.adapter.is_single_use,
            self.is_one_per_agent,
        )

    def misfits(self) -> list[str]:
        """Return an explanation for each kind of waiting work that can never run."""
        state, hosts = self.state(), self.scheduler.agents.hosts
        return sorted({explain_misfit(state, each, hosts) for each in state.pending} - {""})

    def services(self) -> list[Instance]:
        """Return the instances of the auxiliary services."""
        return self.scheduler.instances.in_group(f"{self.name}/services")

    def reconcile(self) -> None:
        """Declare the instances that should exist, and stop the nodes that cannot go on."""
        try:
            self._reconcile()
        except (AdapterError, ValueError) as error:  # For example, the scheduler lost the role.
            self.errors[DECLARING] = str(error)
        else:
            self.errors.pop(DECLARING, None)

    def _reconcile(self) -> None:
        self.find_head()
        record, instances = self.record, self.scheduler.instances
        if record.is_removed:
            for name in self.nodes:
                self.nodes.stop(name)
            for name in (self.head_name, *(each.name for each in self.services())):
                instances.remove(name)
            return
        if (program := self.adapter.head_program()) is not None:
            instances.declare(self.head_name, make_spec(record, f"{self.name}-head", program))
        if self.is_ready:
            self._declare_services()
        for node in list(self.nodes.values()):
            self._reconcile_node(node)

    def launch_ended(self, instance: Instance) -> None:
        """Note a failure, and replace a node that has ended."""
        launch, node = instance.last, self.nodes.get(instance.name)
        assert launch is not None
        status = launch.status
        has_finished = self.adapter.is_single_use and classify_end(status) is TaskEnd.SUCCEEDED
        if is_failure(launch) and not has_finished and (node is None or node.stays):
            self._note_failure(launch, describe_end(status), is_node=bool(node))
        if node is not None:
            self._replace(node.name)

    def drain(self, name: str) -> None:
        """Remove a node once it has finished its work."""
        self.nodes.drain(name, self.record.definition.scaling.drain_s)

    def _state_of(self, node: NodeRecord) -> NodeState:
        launch = self.nodes.launch_of(node.name)
        return NodeState(
            node.name,
            node.profile,
            node.size,
            self.capacity_of(node.name),
            launch.agent_id if launch else "",
            self.observed.reports.get(node.name),
            self.observed.idle_s(node.name),
            node.is_manual,
            node.stays,
            node.is_fixed,
        )

    def _declare_services(self) -> None:
        instances, programs = self.scheduler.instances, self.adapter.service_programs()
        wanted = {
            f"{self.name}/{service}/{number}": make_spec(
                self.record, f"{self.name}-{service}", programs[service]
            )
            for service, count in self.record.services.items()
            for number in range(count if service in programs else 0)
        }
        for instance in self.services():
            if instance.name not in wanted:
                instances.remove(instance.name)
        for name, spec in wanted.items():
            # The version restarts the service if the head has moved.
            versioned = replace(spec, version=f"at {self._head_address()}")
            instances.declare(name, versioned, f"{self.name}/services")

    def _reconcile_node(self, node: NodeRecord) -> None:
        instance, launch = self.nodes.instance_of(node.name), self.nodes.launch_of(node.name)
        scaling, now = self.record.definition.scaling, self.scheduler.now()
        if node.phase == "draining" and now >= node.drain_until:
            self.nodes.stop(node.name)
        elif node.phase == "active" and launch is None:
            if self.is_ready and now >= self.record.not_before:
                self._declare_node(node)
        elif instance is None or launch is None or node.phase == "leaving":
            return
        elif self.is_ready and node.head != self._head_address():
            self._replace(node.name)
        elif self.observed.absent_s(node.name) >= scaling.join_s:
            text = f"the node did not join the cluster within {scaling.join_s:g} s"
            self._note_failure(launch, text, is_node=True)
            self._replace(node.name)
        elif node.stays and self.scheduler.drains.is_draining(instance):
            self.nodes.add_successor(node.name)
            self.drain(node.name)

    def _declare_node(self, node: NodeRecord) -> None:
        avoided = tuple(sorted({*self.held, *self.scheduler.drains.agents}))
        elsewhere = (Constraint("agent", avoided, is_negated=True),) if avoided else ()
        program = self.adapter.node_program(self.describe(node))
        constraints = node.constraints + elsewhere
        spec = make_spec(self.record, f"{self.name}-node", program, node.size, constraints)
        if self.is_one_per_agent:
            spec = replace(spec, rules=(PlacementRule("max_per", "agent", 1),))
        self.scheduler.instances.declare(node.name, spec, f"{self.name}/nodes")
        if node.head != self._head_address():
            self.nodes.update(node.name, head=self._head_address())

    def _head_address(self) -> str:
        head = self.adapter.head
        return " ".join([head.host, *map(str, head.ports.values())]) if head else ""

    def _replace(self, name: str) -> None:
        if not self.adapter.is_single_use and not self.record.is_removed:
            self.nodes.add_successor(name)
        self.nodes.stop(name)

    def _note_failure(self, launch: Launch, message: str, *, is_node: bool) -> None:
        now, failures = self.scheduler.now(), self.record.failures + 1
        self.update(failure=Failure(launch.task_ids[0], message, now))
        if is_node:
            self.update(failures=failures, not_before=now + BACKOFF.delay_s(failures))


def endpoint_of(launch: Launch | None) -> Endpoint | None:
    """Return the address and the ports of a launch."""
    return Endpoint(launch.address, launch.ports) if launch else None
