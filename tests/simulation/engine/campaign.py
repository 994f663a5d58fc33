"""Run many seeds of one or all worlds in parallel, and collect the results."""

from __future__ import annotations

import gc
import multiprocessing
import signal
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from multiprocessing.pool import Pool

from tests.simulation.cluster.world import run_seed
from tests.simulation.engine.disks import shelve_disks
from tests.simulation.engine.outcome import Outcome
from tests.simulation.kv.world import run_keeping_seed
from tests.simulation.raft.world import run_log_seed

WORLDS: dict[str, Callable[[int], Outcome]] = {  # in turn: all else rests on the first
    "log": run_log_seed,
    "keeping": run_keeping_seed,
    "cluster": run_seed,
}
COSTS_S = {"log": 0.25, "keeping": 2.0, "cluster": 2.25}  # of a processor, about, for each seed
SHARES = {"log": 3, "keeping": 1, "cluster": 1}  # of the time: what is wrong in the log is worst
SEEDS_MAX = 50  # of one worker: each leaves some MB behind in its memory
PROGRESS_S = 10.0  # between lines of progress where nobody looks at a terminal

Task = tuple[str, int]  # a world and a seed


def deal(count: int) -> dict[str, int]:
    """Deal seeds to all worlds so that each gets its share of the processors' time."""
    rates = {world: SHARES[world] / cost_s for world, cost_s in COSTS_S.items()}
    dealt = {world: int(count * rate / sum(rates.values())) for world, rate in rates.items()}
    dealt["log"] += count - sum(dealt.values())
    return dealt


def run_task(task: Task) -> Outcome:
    """Run a seed in its world, and clear away what it leaves."""
    world, seed = task
    outcome = WORLDS[world](seed)
    if world != "log":  # whose seeds are small, and would take a quarter longer
        gc.collect()
    return outcome


@contextmanager
def start_workers(jobs: int) -> Iterator[Pool]:
    """Have workers, which are ended by force; the main process ends in order when it is told to.

    Each hears of a signal only when it is ready to die of it.
    """
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # like Ctrl-C
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    forking = multiprocessing.get_context("fork")  # which keeps a mutation
    with forking.Pool(jobs, _begin_worker, maxtasksperchild=SEEDS_MAX) as pool:
        signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGTERM])
        yield pool


def _begin_worker() -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGTERM])


@dataclass(slots=True)
class Campaign:
    """So many seeds of each world, from the first on."""

    counts: dict[str, int]
    first: int
    jobs: int
    is_stopping: bool  # at the first finding
    done: Counter[str] = field(default_factory=Counter)  # seeds, by world
    seen: dict[str, Counter[str]] = field(default_factory=dict)
    broken: list[Task] = field(default_factory=list)
    virtual_s: float = 0.0
    began_s: float = field(default_factory=time.monotonic)
    told_s: float = field(default_factory=time.monotonic)

    def run(self) -> int:
        """Run them all; tell what comes, and in the end what came. Return how many were broken."""
        try:
            with shelve_disks(), start_workers(self.jobs) as pool:
                self._run_in(pool)
        finally:
            self._report()
        return len(self.broken)

    def _run_in(self, pool: Pool) -> None:
        about = tell_time(self._cost_of(self.counts) / self.jobs)
        seeds = f"{tell_counts(self.counts)} from {self.first} on, {self.jobs} at a time"
        print(f"{seeds}: about {about}", flush=True)
        first = self.first
        tasks = [(world, first + n) for world, count in self.counts.items() for n in range(count)]
        for task, outcome in zip(tasks, pool.imap(run_task, tasks), strict=True):
            self._take(task, outcome)
            if self.broken and self.is_stopping:
                return

    def _take(self, task: Task, outcome: Outcome) -> None:
        world, seed = task
        self.done[world] += 1
        self.seen.setdefault(world, Counter()).update(outcome.seen)
        self.virtual_s += outcome.virtual_s
        if outcome.broken:
            self.broken.append(task)
            print(f"{world} seed {seed}: {outcome.broken}", flush=True)
        self._tell_progress()

    def _tell_progress(self) -> None:
        is_watched = sys.stderr.isatty()
        if not is_watched and time.monotonic() - self.told_s < PROGRESS_S:
            return
        self.told_s = time.monotonic()
        share = self._cost_of(self.done) / self._cost_of(self.counts)
        left = tell_time((self.told_s - self.began_s) * (1 - share) / share)
        of = ", ".join(f"{world} {self.done[world]}/{n}" for world, n in self.counts.items() if n)
        line = f"{of}; {len(self.broken)} broken; about {left} left"
        begin, end = ("\r", "\x1b[K") if is_watched else ("", "\n")
        print(f"{begin}{line}", end=end, file=sys.stderr, flush=True)

    def _report(self) -> None:
        if sys.stderr.isatty():
            print(file=sys.stderr)
        for world, seen in self.seen.items():
            told = ", ".join(f"{name} {count}" for name, count in sorted(seen.items()))
            print(f"seen in {world}: {told}")
        for world, seed in self.broken:
            print(f"replay: python -m tests.simulation --world {world} --seed {seed}")
        took = tell_time(time.monotonic() - self.began_s)
        print(
            f"{tell_counts(self.done)}, {len(self.broken)} broken;"
            f" {self.virtual_s:.0f} virtual seconds in {took}"
        )

    def _cost_of(self, seeds: dict[str, int]) -> float:
        return sum(COSTS_S[world] * count for world, count in seeds.items())


def tell_counts(seeds: dict[str, int]) -> str:
    """Say how many there are, together and of each world."""
    each = ", ".join(f"{count} {world}" for world, count in seeds.items() if count)
    return f"{sum(seeds.values())} seeds ({each})"


def tell_time(for_s: float) -> str:
    """Return a time as one would say it."""
    return f"{for_s:.0f} s" if for_s < 100 else f"{for_s / 60:.0f} min"
