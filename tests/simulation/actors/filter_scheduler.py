"""A scheduler that changes its mind about offers, and launches groups and replacements."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Sequence
from dataclasses import replace

from protocol.messages.framework import OfferFilter
from protocol.messages.values import Constraint, TaskDescription, TaskStatus
from protocol.model.quantities import listed_quantities
from protocol.resources import Resources
from schedulers.driver import Driver
from schedulers.groups import make_group
from tests.simulation.actors.workload import Plan, SeededScheduler
from tests.simulation.cluster.checkers import Checkers

MOOD_S = (0.5, 3.0)  # how long it stays of one mind


class ChoosingScheduler(SeededScheduler):
    """Wants no offers for a while, or only some, or those of another role, too."""

    def __init__(self, plan: Plan, checkers: Checkers, rng: random.Random) -> None:
        super().__init__(plan, checkers, rng)
        self._said: dict[int, str] = {}  # calls that say what it wants
        self._kinds: dict[str, str] = {}  # tasks that are not like others
        self._next: asyncio.TimerHandle | None = None
        self._is_quiet = True  # its process before this one may have been

    def subscribed(self, driver: Driver, tasks: Sequence[TaskStatus]) -> None:
        super().subscribed(driver, tasks)
        if self._next is None:
            self._change_mind(driver)

    def _change_mind(self, driver: Driver) -> None:
        if self._is_quiet:
            self._is_quiet = False
            self._said[driver.revive()] = "roles revived"
        elif self.plan.tasks_left and self._rng.random() < 0.3:
            self._is_quiet = True
            self._said[driver.suppress()] = "roles suppressed"
        elif self.plan.tasks_left:
            roles = (self.plan.role, f"{self.plan.role}/x")[: self._rng.randint(1, 2)]
            self._said[driver.set_roles(roles, self._filters())] = "roles and filters set"
        delay_s = self._rng.uniform(*MOOD_S)
        self._next = asyncio.get_running_loop().call_later(delay_s, self._change_mind, driver)

    def _filters(self) -> tuple[OfferFilter, ...]:
        rack = Constraint("rack", ("r1",), is_negated=self._rng.random() < 0.5)
        least = listed_quantities(self.plan.size.quantities)
        return self._rng.choice(((), (OfferFilter(constraints=(rack,), least=least),)))

    def _launches(self, free: Resources) -> list[TaskDescription]:
        launches = super()._launches(free)
        if len(launches) > 1 and self._rng.random() < 0.5:
            ids = [each.task_id for each in launches]
            self._kinds |= dict.fromkeys(ids, "tasks in groups")
            return make_group(f"g-{ids[0]}", launches, expendable=ids[1:2], leading=ids[:1])
        if launches and self.plan.numbers > len(launches) and self._rng.random() < 0.3:
            before = self._rng.randint(1, self.plan.numbers - len(launches))
            self._kinds[launches[0].task_id] = "tasks that replace others"
            launches[0] = replace(launches[0], replaces=f"t{before}")
        return launches

    def done(self, driver: Driver, call: int) -> None:
        kinds = [self._kinds.pop(task, "") for task in self.calls.get(call, ())]
        self._checkers.seen.update(filter(None, (*kinds, self._said.pop(call, ""))))
        super().done(driver, call)
