"""The inputs and the output of the scaling policy."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from protocol.constraints import is_admitted
from protocol.messages.values import Constraint
from schedulers.elastic.adapters.adapter import NodeReport, Pending
from schedulers.elastic.definition import Definition
from schedulers.elastic.sizes import Size
from schedulers.sdk.placement import Host


@dataclass(frozen=True, slots=True)
class NodeState:
    """A node at one time."""

    name: str
    profile: str
    size: Size  # The capacity to which it returns.
    capacity: Size  # The capacity that its task has.
    agent_id: str = ""  # Empty: it is not launched.
    report: NodeReport | None = None  # None: it has not joined.
    idle_s: float = 0
    is_manual: bool = False
    stays: bool = True
    is_fixed: bool = False

    @property
    def used(self) -> Size:
        """The part of the capacity that work uses."""
        return self.report.used if self.report else Size()

    @property
    def is_protected(self) -> bool:
        """Whether it runs an ApplicationMaster or a critical container."""
        return self.report is not None and bool(self.report.masters or self.report.critical)


@dataclass(frozen=True, slots=True)
class ClusterState:
    """A cluster at one time."""

    definition: Definition
    nodes: Sequence[NodeState] = ()
    pending: Sequence[Pending] = ()
    starved_s: float = 0  # How long work has been waiting.
    calm_s: float = 0  # How long no work has been waiting.
    overhead: Size = field(default_factory=Size)  # The needs of a node's own program.
    constraints: tuple[Constraint, ...] = ()
    can_resize: bool = False
    is_single_use: bool = False
    is_one_per_agent: bool = False

    def suitable(self, hosts: Sequence[Host], capacity: Size) -> list[Host]:
        """Return the hosts on which a node of this capacity fits if they are otherwise empty."""
        return [
            host
            for host in hosts
            if Size.of(host.total).contains(capacity + self.overhead)
            and host.total.contains(self.definition.node_resources)
            and is_admitted(self.constraints, host.agent_id, host)
        ]


@dataclass(slots=True)
class Plan:
    """The changes to make. A node without a target keeps its task's capacity.

    Targets are not stored. They are planned again in each round, until the tasks have them.
    """

    added: list[tuple[str, Size]] = field(default_factory=list)  # The profile and the capacity.
    removed: list[str] = field(default_factory=list)
    targets: dict[str, Size] = field(default_factory=dict)


def removal_order(node: NodeState) -> tuple[int, ...]:
    """Return a sort key that puts the node whose loss costs least first.

    Nodes that are not launched or have not joined come first. Nodes with ApplicationMasters or
    critical containers come last, the fewer the earlier.
    """
    if node.report is None:
        return (0, bool(node.agent_id))
    report = node.report
    return (1, report.masters + report.critical, report.containers, report.holds_data)
