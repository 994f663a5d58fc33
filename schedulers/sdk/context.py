"""The services that a scheduler has during one term as leader."""

import random
from collections.abc import Callable
from dataclasses import dataclass

from schedulers.identity import Framework
from schedulers.sdk.agents import AgentDirectory
from schedulers.sdk.store import Store
from schedulers.sdk.timers import Timers


@dataclass(frozen=True, slots=True)
class Term:
    """One term as leader. Nothing in it may be used after the term has ended."""

    framework: Framework
    store: Store  # Already loaded.
    timers: Timers
    agents: AgentDirectory
    now: Callable[[], float]  # Seconds since the epoch. Virtual in a simulated cluster.
    rng: random.Random
