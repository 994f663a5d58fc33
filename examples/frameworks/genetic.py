"""A genetic algorithm for the travelling salesman, with a custom executor.

    python genetic.py --cities 30 --islands 4 --epochs 5

The population is divided into islands. In each epoch, one task evolves each island, and then the
best tour of each island migrates to the next one. The cities lie on a circle, so the shortest tour
is known. A task is a pure function of its data: a retry returns the same result.
"""

import argparse
import asyncio
import json
import math
import random
import sys
from collections.abc import Sequence
from itertools import count
from pathlib import Path

import quorate
from quorate import Driver, Offer, TaskDescription, TaskState, TaskStatus

Tour = list[int]
TOURS = 40  # The population of one island.
GENERATIONS = 60  # The generations in one epoch.
FAILURES_MAX = 10
NEED = quorate.parse_resources("cpus:0.5;mem:32MiB")


def length(tour: Tour) -> float:
    """Return the length of a round trip between cities on the unit circle."""
    legs = zip(tour, tour[1:] + tour[:1], strict=True)
    return sum(2 * math.sin(math.pi * abs(a - b) / len(tour)) for a, b in legs)


def evolve(tours: list[Tour], seed: str) -> list[Tour]:
    """Return the population after one epoch, with the shortest tour first."""
    rng = random.Random(seed)
    for _ in range(GENERATIONS):
        tours = sorted(tours, key=length)[: TOURS // 2]
        for first, second in [rng.sample(tours, 2) for _ in range(TOURS // 2)]:
            start, end = sorted(rng.sample(range(len(first) + 1), 2))
            child = list(dict.fromkeys(first[:start] + second))  # Each city appears once.
            child[start:end] = reversed(child[start:end])  # This is the mutation.
            tours.append(child)
    return sorted(tours, key=length)


class Evolver(quorate.Executor):
    """Runs on the agents. One process serves many epochs, so Python starts only once."""

    async def run(self, task: TaskDescription) -> quorate.TaskResult:
        tours = await asyncio.to_thread(evolve, *json.loads(task.execution.data))
        return quorate.TaskResult(f"{length(tours[0]):.4f}", json.dumps(tours).encode())


class Islands(quorate.Scheduler):
    """Holds the populations, and runs one task for each island and epoch."""

    def __init__(self, cities: int, islands: int, epochs: int) -> None:
        rng = random.Random(0)
        self.islands = [
            [rng.sample(range(cities), cities) for _ in range(TOURS)] for _ in range(islands)
        ]
        self.epoch, self.epochs, self.failures = 1, epochs, 0
        self.waiting = set(range(islands))
        self.running: dict[str, tuple[int, str]] = {}  # The island and executor of each task.
        self.idle: dict[str, str] = {}  # The agent of each executor that has no task.
        self.calls: dict[int, list[str]] = {}  # The tasks of each unanswered accept.
        self.numbers = count(1)  # A framework must never reuse a task id.

    def demands(self) -> list[quorate.Demand]:
        return [quorate.Demand(str(island), NEED) for island in sorted(self.waiting)]

    def subscribed(self, driver: Driver, tasks: Sequence[TaskStatus]) -> None:
        driver.request(quorate.want_all(self.demands()))

    def offered(self, driver: Driver, offers: Sequence[Offer]) -> None:
        placements = quorate.match_offers(offers, self.demands()).placements
        for offer in offers:
            islands = [int(each.demand.name) for each in placements.get(offer.offer_id, ())]
            tasks = [task for each in islands for task in self.describe(each, offer.agent_id)]
            self.calls[driver.accept([offer], tasks)] = [task.task_id for task in tasks]

    def describe(self, island: int, agent: str) -> list[TaskDescription]:
        """Return the island's task, after a new executor if the agent has no idle one."""
        number, tasks = next(self.numbers), []
        executor = next((name for name, place in self.idle.items() if place == agent), "")
        if not self.idle.pop(executor, ""):
            executor = f"evolver-{number}"
            # The command carries this file's text, so the agents need no copy of it.
            command = ("$QUORATE_PYTHON", "-c", Path(__file__).read_text(), "executor")
            runtime = quorate.Container(has_runtime=True)
            mode = quorate.Execution(is_executor=True)
            tasks = [TaskDescription(executor, command=command, container=runtime, execution=mode)]
        data = json.dumps([self.islands[island], f"{island}/{self.epoch}"]).encode()
        work = quorate.Execution(executor=executor, data=data)
        self.waiting.remove(island)
        self.running[f"island-{number}"] = island, executor
        return [*tasks, TaskDescription(f"island-{number}", resources=NEED, execution=work)]

    def done(self, driver: Driver, call: int) -> None:
        self.calls.pop(call, None)

    def refused(self, driver: Driver, call: int, reason: str, text: str) -> None:
        if call not in self.calls:
            driver.stop(error=quorate.Denied(reason, text))
        for task in self.calls.pop(call, ()):
            if task in self.running:
                self.retry(driver, task, text)

    def updated(self, driver: Driver, status: TaskStatus) -> None:
        if not quorate.is_ended(status.state) and status.state != TaskState.UNREACHABLE:
            return
        if status.task_id not in self.running:  # It is an executor, or an abandoned task.
            self.idle.pop(status.task_id, None)
        elif status.state != TaskState.FINISHED:
            self.retry(driver, status.task_id, status.message or status.state.name)
        else:
            island, executor = self.running.pop(status.task_id)
            self.islands[island] = json.loads(status.data)
            self.idle[executor] = status.agent_id
            if not self.running and not self.waiting:
                self.end_epoch(driver)

    def retry(self, driver: Driver, task: str, cause: str) -> None:
        self.failures += 1
        if self.failures > FAILURES_MAX:
            driver.stop(error=quorate.QuorateError(f"too many tasks failed; the last one: {cause}"))
            return
        print(f"retrying {task}: {cause}", file=sys.stderr)
        self.waiting.add(self.running.pop(task)[0])
        driver.request(quorate.want_all(self.demands()))

    def end_epoch(self, driver: Driver) -> None:
        best = [tours[0] for tours in self.islands]
        print(f"epoch {self.epoch}: {min(map(length, best)):.4f}", flush=True)
        if self.epoch == self.epochs:
            print(f"optimum: {length(sorted(best[0])):.4f}\ntour:", *min(best, key=length))
            driver.stop()  # This also ends the executors.
            return
        for island, tours in enumerate(self.islands):
            tours[-1] = best[island - 1]
        self.epoch += 1
        self.waiting = set(range(len(self.islands)))
        driver.request(quorate.want_all(self.demands()))


def main() -> None:
    parser = argparse.ArgumentParser(description="Search for the shortest round trip.")
    parser.add_argument("--cities", type=int, default=30)
    parser.add_argument("--islands", type=int, default=4)
    parser.add_argument("--epochs", type=int, default=5)
    options = parser.parse_args()
    if not (3 <= options.cities <= 300 and 1 <= options.islands <= 100 and options.epochs >= 1):
        parser.error("use 3 to 300 cities, 1 to 100 islands and at least 1 epoch")
    scheduler = Islands(options.cities, options.islands, options.epochs)
    try:
        asyncio.run(Driver(quorate.Framework.from_environment("genetic"), scheduler).run())
    except (ValueError, quorate.QuorateError) as error:
        sys.exit(f"genetic: {error}")
    except KeyboardInterrupt:  # The masters kill the tasks of a scheduler that disconnects.
        sys.exit(130)


if __name__ == "__main__":
    if sys.argv[1:] == ["executor"]:
        quorate.serve(Evolver())
    else:
        main()
