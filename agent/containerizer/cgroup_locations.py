"""Finds the cgroups of containers that an earlier agent created in another place.

The place changes when delegation is turned on or off, or when an upgrade starts to use it. Running
containers are not moved, because their memory charges would stay behind.
"""

import contextlib
import os

from agent.cgroups.files import Files
from agent.cgroups.hierarchy import Hierarchy
from agent.cgroups.mounts import restore_hierarchy
from agent.cgroups.v2 import HierarchyV2
from agent.containerizer.runtime_dir import read_spec


class CgroupLocations:
    """The hierarchy of each container. It is `current` unless the container's spec has another."""

    def __init__(self, current: Hierarchy | None = None) -> None:
        self._current = current
        self._others: dict[str, Hierarchy | None] = {}

    def load(self, containers: str) -> None:
        """Read the specs in the directory `containers`."""
        current = self._current.describe() if self._current else {}
        for name in os.listdir(containers):
            try:
                described = read_spec(f"{containers}/{name}").hierarchy
            except (OSError, ValueError, TypeError):  # The exit record has replaced the spec.
                continue
            if described != current:
                self._others[name] = restore_hierarchy(described) if described else None
        parents = {each.home: each for each in self._others.values() if each}
        for hierarchy in parents.values():
            if isinstance(hierarchy, HierarchyV2):
                with contextlib.suppress(OSError):  # This user may no longer have permission.
                    hierarchy.protect_parents()

    def find(self, container: str) -> Hierarchy | None:
        """Return the hierarchy that has the container's cgroups, or None if it has none."""
        return self._others.get(container, self._current)

    def forget(self, container: str) -> None:
        """Forget a container, and remove the parent cgroups of its place if they are empty."""
        hierarchy = self._others.pop(container, None)
        if hierarchy is None:
            return
        in_use = (self._current.home, *self._current.parents()) if self._current else ()
        files = Files()
        for directory in hierarchy.parents():
            if directory not in in_use and files.remove(directory):
                files.remove(os.path.dirname(directory))
