"""The services that a scheduler has during one term as leader."""

import random
from collections.abc import Callable
from dataclasses import dataclass

from schedulers.identity import Framework
from schedulers.sdk.agents import AgentDirectory
from schedulers.sdk.store import Store
from schedulers.sdk.timers import Timers

IDENTITY_TABLE = "sdk.identity"  # The framework's token, and the implicit role.


@dataclass(frozen=True, slots=True)
class Term:
    """One term as leader. Nothing in it may be used after the term has ended."""

    framework: Framework
    store: Store  # Already loaded.
    timers: Timers
    agents: AgentDirectory
    now: Callable[[], float]  # Seconds since the epoch. Virtual in a simulated cluster.
    rng: random.Random

    @property
    def implicit_role(self) -> str:
        """The role of every stored record that names none.

        It is the first role of the first leader that used the store, and it never changes. New
        workloads without a role get `framework.roles[0]`, which must be stored if it differs.
        """
        return self.store.table(IDENTITY_TABLE, str).get("role") or self.framework.roles[0]
