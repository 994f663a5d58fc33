"""Read Marathon's group definition, which nests apps, pods and further groups."""

from dataclasses import dataclass, field
from typing import Any

from schedulers.services.definitions import ids
from schedulers.services.definitions.app import App
from schedulers.services.definitions.app_reader import read_app
from schedulers.services.definitions.common import Amount, Part
from schedulers.services.definitions.decoding import convert_part, fields_of
from schedulers.services.definitions.pod import Pod, read_pod
from schedulers.services.errors import Invalid, TooLarge, located

# The limits of one request. Reading and planning block the event loop, which must renew the lease.
DEFINITIONS_MAX = 1000
GROUPS_MAX = 1000
DEPENDENCIES_MAX = 10_000


class Group(Part, frozen=True):
    """One level of a group definition. A list that is absent leaves the existing members alone."""

    id: str = ""
    apps: list[Any] | None = None
    pods: list[Any] | None = None
    groups: list[Any] | None = None
    dependencies: list[str] | None = None
    enforce_role: bool = False
    scale_by: Amount | None = None
    version: str | None = None


@dataclass(slots=True)
class GroupTree:
    """The flattened content of one or more definitions, by absolute id."""

    services: dict[str, App | Pod] = field(default_factory=dict)
    groups: dict[str, Group] = field(default_factory=dict)  # with absolute dependencies
    paths: dict[str, str] = field(default_factory=dict)  # the place of each id in the document
    _dependency_count: int = 0

    def expect(self, services: int = 0, groups: int = 0, dependencies: int = 0) -> None:
        """Check that the request may define these further items, before they are read.

        Raises: Invalid.
        """
        for subject, count, limit in (
            ("apps and pods", len(self.services) + services, DEFINITIONS_MAX),
            ("groups", len(self.groups) + groups, GROUPS_MAX),
            ("dependencies", self._dependency_count + dependencies, DEPENDENCIES_MAX),
        ):
            if count > limit:
                raise TooLarge("/", f"one request may define at most {limit} {subject}; split it")

    def add_service(self, definition: App | Pod, path: str = "") -> None:
        """Add an app or pod that stands at `path` in the document. Raises: Invalid."""
        dependencies = len(definition.dependencies) if isinstance(definition, App) else 0
        self.expect(services=1, dependencies=dependencies)
        self._dependency_count += dependencies
        self._claim(definition.id, path)
        self.services[definition.id] = definition

    def add_group(
        self, document: object, base: str = ids.ROOT, path: str = "", *, is_member: bool = False
    ) -> None:
        """Add a group in the group `base` with all its members. Raises: Invalid."""
        with located(path):
            group = read_level(document)
        services = len(group.apps or ()) + len(group.pods or ())
        self.expect(services, 1 + len(group.groups or ()), len(group.dependencies or ()))
        self._dependency_count += len(group.dependencies or ())
        with located(path):
            group_id = ids.resolve(group.id, base)
            if is_member:
                _require_inside(group_id, base, "")
            if group.scale_by is not None:
                raise Invalid("/scaleBy", "it must be the only field of a PUT to an existing group")
            if group.enforce_role:
                raise Invalid("/enforceRole", "it is not supported; set role in each app")
            dependencies = group.dependencies and [
                ids.resolve(each, ids.parent(group_id), f"/dependencies({index})")
                for index, each in enumerate(group.dependencies)
            ]
        self._claim(group_id, path)
        self.groups[group_id] = Group(group_id, group.apps, group.pods, group.groups, dependencies)
        for name, read, members in (("apps", read_app, group.apps), ("pods", read_pod, group.pods)):
            for index, member in enumerate(members or ()):
                place = f"{path}/{name}({index})"
                with located(place):
                    definition = read(member, group_id)
                _require_inside(definition.id, group_id, place)
                self.add_service(definition, place)
        for index, member in enumerate(group.groups or ()):
            self.add_group(member, group_id, f"{path}/groups({index})", is_member=True)

    def _claim(self, member_id: str, path: str) -> None:
        if member_id in self.paths:
            raise Invalid(f"{path}/id", f"{member_id} is defined twice")
        self.paths[member_id] = path


def read_level(document: object) -> Group:
    """Return the top level of a group definition, with its members unread. Raises: Invalid."""
    return convert_part(fields_of(document), Group)


def _require_inside(member_id: str, group_id: str, path: str) -> None:
    if group_id not in ids.ancestors(member_id):
        raise Invalid(f"{path}/id", f"{member_id} is not inside its group {group_id}")
