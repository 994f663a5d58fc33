"""The services that a scheduler has during one term as leader."""

import random
from collections.abc import Callable
from dataclasses import dataclass, field

from schedulers.identity import Framework
from schedulers.sdk.agents import AgentDirectory
from schedulers.sdk.roles import FrameworkRoles
from schedulers.sdk.store import Store
from schedulers.sdk.timers import Timers

IDENTITY_TABLE = "sdk.identity"  # The framework's token, and the implicit role.


@dataclass(slots=True, eq=False)
class Term:
    """One term as leader. Nothing in it may be used after the term has ended."""

    framework: Framework  # It is replaced when the roles change.
    store: Store  # Already loaded.
    timers: Timers
    agents: AgentDirectory
    now: Callable[[], float]  # Seconds since the epoch. Virtual in a simulated cluster.
    rng: random.Random
    takes_up_roles: bool = False
    roles: FrameworkRoles = field(init=False)

    def __post_init__(self) -> None:
        self.roles = FrameworkRoles(self, is_open=self.takes_up_roles)

    @property
    def implicit_role(self) -> str:
        """The role of every stored record that names none.

        It is the first role of the first leader that used the store, and it never changes. New
        workloads without a role get `roles.default`, which must be stored if it differs.
        """
        return self.store.table(IDENTITY_TABLE, str).get("role") or self.framework.roles[0]
