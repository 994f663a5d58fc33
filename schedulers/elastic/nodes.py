"""The stored nodes of one cluster, and the changes of their phases."""

from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from protocol.messages.values import Constraint
from schedulers.elastic.records import NodeRecord
from schedulers.elastic.sizes import Size
from schedulers.sdk import DeclarativeScheduler, Instance, Launch


class Nodes(Mapping[str, NodeRecord]):
    """A cluster's nodes by name. A node's instance has the same name."""

    def __init__(self, scheduler: DeclarativeScheduler, cluster: str, role: str) -> None:
        self._scheduler, self._cluster = scheduler, cluster
        self._table = scheduler.store.table(f"nodes/{cluster}", NodeRecord, role_of=lambda *_: role)

    def __getitem__(self, name: str) -> NodeRecord:
        return self._table[name]

    def __iter__(self) -> Iterator[str]:
        return iter(list(self._table))

    def __len__(self) -> int:
        return len(self._table)

    def staying(self) -> list[NodeRecord]:
        """Return the nodes that are not on their way out."""
        return [node for node in self.values() if node.stays]

    def instance_of(self, name: str) -> Instance | None:
        """Return the node's instance, if it has one."""
        return self._scheduler.instances.get(name)

    def launch_of(self, name: str) -> Launch | None:
        """Return the node's launch, if it is launched."""
        instance = self.instance_of(name)
        return instance.launch if instance else None

    def add(
        self,
        profile: str,
        size: Size,
        *,
        is_manual: bool = False,
        constraints: tuple[Constraint, ...] = (),
    ) -> str:
        """Add a node, and return its name."""
        name = f"{self._cluster}-{self._scheduler.term.rng.getrandbits(32):08x}"
        self._table[name] = NodeRecord(name, profile, size, is_manual, constraints=constraints)
        return name

    def update(self, name: str, **changes: object) -> None:
        """Change fields of a node."""
        self._table[name] = replace(self._table[name], **changes)

    def drain(self, name: str, timeout_s: float) -> None:
        """Let a node finish its work for at most `timeout_s`, and then stop it."""
        node, until = self[name], self._scheduler.now() + timeout_s
        if self.launch_of(name) is None:
            self.stop(name)
        elif node.stays or (node.phase == "draining" and until < node.drain_until):
            self.update(name, phase="draining", drain_until=until)

    def stop(self, name: str) -> None:
        """Kill a node's task."""
        if self[name].phase != "leaving":
            self.update(name, phase="leaving")
            self._scheduler.instances.remove(name)

    def add_successor(self, name: str) -> None:
        """Add a node in place of one that a user added. The policy replaces the others."""
        node = self[name]
        if node.is_manual and node.stays:
            added = self.add(node.profile, node.size, is_manual=True, constraints=node.constraints)
            self.update(added, is_fixed=node.is_fixed)

    def forget(self, name: str) -> None:
        """Delete a node that has left."""
        del self._table[name]
