"""Order changed services by their dependencies. Only the reachable part of the graph is read."""

import graphlib
from collections.abc import Collection
from typing import Literal

from schedulers.services.catalog import Catalog
from schedulers.services.change import Change
from schedulers.services.definitions import ids
from schedulers.services.definitions.app import App
from schedulers.services.errors import Invalid

# A `start` node stands for a group's dependencies, which its members inherit. An `end` node stands
# for all members of a group.
Node = tuple[Literal["service", "start", "end"], str]

EDGES_MAX = 40_000  # that one change may reach. Following them blocks the event loop.


class DependencyGraph:
    """The dependencies that hold once `change` is applied to the catalog."""

    def __init__(self, catalog: Catalog, change: Change) -> None:
        self._catalog, self._change = catalog, change
        self._added: dict[str, set[str]] = {}  # members by group
        for member, value in (*change.services.items(), *change.groups.items()):
            for child in (member, *ids.ancestors(member)) if value is not None else ():
                if child != ids.ROOT:
                    self._added.setdefault(ids.parent(child), set()).add(child)

    def layers(self, changed: Collection[str]) -> list[list[str]]:
        """Split `changed` into layers that depend only on earlier ones. Raises: Invalid."""
        if len(changed) <= 1 and not self._changes_dependencies():
            return [list(changed)] if changed else []
        queue: list[Node] = [("service", each) for each in changed]
        queue += [("start", each) for each in self._change.groups]
        edges: dict[Node, list[Node]] = {}
        count = 0
        while queue:
            if (node := queue.pop()) not in edges:
                edges[node] = self._predecessors(node)
                queue += edges[node]
                if (count := count + len(edges[node])) > EDGES_MAX:
                    reason = f"the change has more than {EDGES_MAX} direct and indirect ones"
                    raise Invalid("/dependencies", f"{reason}; remove some, or split the request")
        try:
            order = list(graphlib.TopologicalSorter(edges).static_order())
        except graphlib.CycleError as error:
            cycle = list(dict.fromkeys(name for _, name in reversed(error.args[1])))
            text = " -> ".join([*cycle[:20], cycle[0]])
            raise Invalid("/dependencies", f"the dependencies form a cycle: {text}") from None
        depths: dict[Node, int] = {}
        layers: dict[int, list[str]] = {}
        for node in order:
            depths[node] = max((depths[each] for each in edges[node]), default=0)
            if node[0] == "service" and node[1] in changed:
                depths[node] += 1
                layers.setdefault(depths[node], []).append(node[1])
        return [sorted(layers[depth]) for depth in sorted(layers)]

    def warnings(self) -> list[str]:
        """Describe the change's dependencies on ids that do not exist, which have no effect."""
        owners = [(each, self._of_service(each)) for each in self._change.services]
        owners += [(each, self._of_group(each)) for each in self._change.groups]
        return [
            f"{owner} depends on {each}, which does not exist"
            for owner, dependencies in owners
            for each in dependencies
            if not self.is_service(each) and not self.is_group(each)
        ]

    def is_service(self, member: str) -> bool:
        """Return whether the id names an app or a pod after the change."""
        if member in self._change.services:
            return self._change.services[member] is not None
        return member in self._catalog.services

    def is_group(self, member: str) -> bool:
        """Return whether the id names a group after the change."""
        if member in self._added:
            return True
        if member in self._change.groups:
            return self._change.groups[member] is not None
        return member in self._catalog.groups

    def _changes_dependencies(self) -> bool:
        """Return whether the change adds an edge, and so could close a cycle."""
        stored = self._catalog.services
        return any(each is not None for each in self._change.groups.values()) or any(
            (old := stored.get(service_id)) is None
            or (old.app is not None and self._of_service(service_id) != old.app.dependencies)
            for service_id, given in self._change.services.items()
            if given is not None
        )

    def _predecessors(self, node: Node) -> list[Node]:
        kind, name = node
        if kind == "end":
            members = {*self._catalog.children(name), *self._added.get(name, ())}
            return [("start", name), *map(self._node, members)]
        dependencies = self._of_service(name) if kind == "service" else self._of_group(name)
        nodes = [
            self._node(each)
            for each in dependencies
            if self.is_service(each) or self.is_group(each)
        ]
        return nodes if name == ids.ROOT else [*nodes, ("start", ids.parent(name))]

    def _node(self, member: str) -> Node:
        return ("service" if self.is_service(member) else "end", member)

    def _of_service(self, service_id: str) -> tuple[str, ...]:
        stored = self._catalog.services.get(service_id)
        definition = self._change.services.get(service_id, stored.app if stored else None)
        return definition.dependencies if isinstance(definition, App) else ()

    def _of_group(self, group_id: str) -> tuple[str, ...]:
        stored = self._catalog.groups.get(group_id)
        return self._change.groups.get(group_id, stored.dependencies if stored else None) or ()
