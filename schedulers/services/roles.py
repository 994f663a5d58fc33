"""The roles of apps, pods and stateful sets.

A stored definition names its role, unless that is the store's implicit role, which never changes.
The order of the scheduler's roles therefore matters only at the moment of a workload's creation.
"""

from typing import TypeVar

from msgspec.structs import replace

from protocol.parsing.numbers import show
from schedulers.sdk import InstanceSpec, Term
from schedulers.services.definitions.app import App
from schedulers.services.definitions.pod import Pod
from schedulers.services.errors import Invalid

D = TypeVar("D", bound=App | Pod)


class Roles:
    """The implicit role of the stored records, and the roles that the scheduler has now."""

    def __init__(self, term: Term) -> None:
        self.implicit = term.implicit_role
        self._term = term

    @property
    def current(self) -> tuple[str, ...]:
        """The roles in which the scheduler gets offers."""
        return self._term.framework.roles

    def of(self, definition: App | Pod) -> str:
        """Return the role of a stored definition."""
        return self.resolve(definition.role)

    def resolve(self, named: str | None) -> str:
        """Return the role that the field `role` of a stored definition stands for."""
        return named if named and named != "*" else self.implicit

    def inherited(self, old: App | Pod | None) -> str:
        """Return the role of a request that names none, for a workload that is `old` or new."""
        return self._term.roles.default if old is None else self.of(old)

    def assign(self, given: D, old: App | Pod | None) -> D:
        """Return a requested definition as it is stored, with the role that it inherits."""
        role = self.inherited(old)
        is_named = given.role not in (None, "", "*")
        return given if is_named or role == self.implicit else replace(given, role=role)

    def require_current(self, role: str) -> None:
        """Raises: Invalid unless the scheduler gets offers in the role."""
        self._term.roles.require(role)
        if role not in self.current:
            reason = (
                f"the scheduler lacks the role {show(role)}; use {' or '.join(self.current)}, or "
                "ask its operator to add one with --role"
            )
            raise Invalid("/role", reason)

    def for_sdk(self, spec: InstanceSpec, running: InstanceSpec | None) -> InstanceSpec:
        """Name the implicit role in a spec that the SDK would otherwise give another role.

        The SDK fills an empty role from the `running` spec, or for a new workload with the first
        role. An empty role stays empty where that is correct, since it is a part of the digest.
        """
        is_implied = self.current[0] == self.implicit if running is None else not running.role
        return spec if spec.role or is_implied else replace(spec, role=self.implicit)
