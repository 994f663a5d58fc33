"""A scheduler that launches by transaction from the cluster view, in an open role."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Sequence

from protocol.messages.framework import ClusterView, Placement, Transacted
from protocol.messages.values import TaskStatus
from schedulers.driver import Driver
from tests.simulation.actors.workload import Plan, SeededScheduler
from tests.simulation.cluster.checkers import Checkers

ROLE = "planned"
LOOK_S = 2.0  # until it observes anew: operators open and close its role


class PlanningScheduler(SeededScheduler):
    """Launches by transactions, and on offers while its role is closed."""

    def __init__(self, plan: Plan, checkers: Checkers, rng: random.Random) -> None:
        super().__init__(plan, checkers, rng)
        self._planned: dict[int, list[tuple[str, ...]]] = {}  # tasks of placements, by call
        self._next: asyncio.TimerHandle | None = None

    def subscribed(self, driver: Driver, tasks: Sequence[TaskStatus]) -> None:
        super().subscribed(driver, tasks)
        if self._next is None:
            self._look(driver)

    def _look(self, driver: Driver) -> None:
        if self.plan.tasks_left and driver.is_subscribed:
            driver.observe()
        self._next = asyncio.get_running_loop().call_later(LOOK_S, self._look, driver)

    def viewed(self, driver: Driver, view: ClusterView) -> None:
        placements = []
        for agent in view.agents:
            if launches := self._launches(agent.free):
                version = agent.version if self._rng.random() < 0.5 else 0
                placements.append(Placement(agent.agent_id, version, tuple(launches)))
        if placements:
            call = driver.transact(placements, is_all_or_nothing=self._rng.random() < 0.3)
            parts = [tuple(each.task_id for each in part.launches) for part in placements]
            self._planned[call] = parts
            self.calls[call] = tuple(task for part in parts for task in part)

    def transacted(self, driver: Driver, answer: Transacted) -> None:
        """Take each placement as if it had been an accept of its own."""
        lost = {each.placement for each in answer.conflicts}
        for number, tasks in enumerate(self._planned.pop(answer.call)):
            self.calls[answer.call] = tasks
            if answer.is_committed and number not in lost:
                self._checkers.seen["placements made"] += 1
                self.done(driver, answer.call)
            else:
                self._checkers.seen["placements lost"] += 1
                self.refused(driver, answer.call, "CONFLICT", "")

    def refused(self, driver: Driver, call: int, reason: str, text: str) -> None:
        self._planned.pop(call, None)
        super().refused(driver, call, reason, text)
