"""The accuracy and the speed of `capacity simulate` and `fit`, and the cost of the task history."""

import argparse
import contextlib
import os
import random
import tempfile
import time

from msgspec.structs import replace

from master.history.extraction import Ended
from master.history.records import TaskEnd
from master.history.store import Batch, HistoryStore, Position
from quorate.planning.fit import fit
from quorate.planning.replay import recorded_timeline, replay
from quorate.planning.scenario import Scenario, parse_scenario
from quorate.planning.shape import parse_shape
from quorate.planning.simulate import simulate
from tests.bench.measure import median
from tests.support.contended_workload import CHANGES, record
from tests.unit.planning.records import agent, held, history, placement, ran, task

DAY_S = 86_400


def measure_accuracy(seeds):
    """Compare replays with in-memory clusters that really ran the workload."""
    exact = 0
    for seed in seeds:
        recording = record(seed=seed)
        runs = recorded_timeline(recording).runs, replay(recording, Scenario()).runs
        exact += all(abs(a.started_ns - b.started_ns) < 5e8 for a, b in zip(*runs, strict=True))
    print(f"Nothing changed: every task starts within 0.5 s in {exact} of {len(seeds)} workloads")
    errors = []
    for seed in seeds:
        for flags, cluster in CHANGES:
            predicted = simulate(record(seed=seed), parse_scenario(**flags)).changed.waits
            real = simulate(record(seed=seed, **cluster)).recorded.waits
            errors.append(abs(predicted.mean_s / real.mean_s - 1))
    print(
        f"Error of the predicted mean wait in {len(errors)} scenarios: "
        f"median {median(errors):.1%}, largest {max(errors):.1%}"
    )


def measure_fit(agents):
    hosts = [agent(f"a{n}", "cpus:32;mem:128GiB", f"r{n % 50}") for n in range(agents)]
    cluster = placement(*hosts, *(task(each.agent_id) for each in hosts for _ in range(10)))
    began_s = time.process_time()
    fit(cluster, parse_shape(cpus="3", mem="8GiB"), parse_scenario(without=["rack=r1"]))
    print(f"fit, {agents} agents and {10 * agents} tasks: {time.process_time() - began_s:.1f} s")


def measure_replay(agents, jobs):
    """Replay jobs of ten tasks, each with a framework of its own, within one day."""
    rng, spans = random.Random(1), [held(agent(f"a{n}")) for n in range(agents)]
    for job in range(jobs):
        at_s = job * DAY_S / jobs
        for _ in range(10):
            launched = task(f"a{rng.randrange(agents)}", role=f"role{job % 5}", launched=at_s)
            spans.append(
                ran(replace(launched, framework_id=f"fw-{job}"), at_s + rng.uniform(60, 3600))
            )
    recording = history(*spans, until=2 * DAY_S)
    began_s = time.process_time()
    simulate(recording)
    print(
        f"One replay, {agents} agents and {10 * jobs} tasks: {time.process_time() - began_s:.1f} s"
    )


def measure_history(count):
    """Write batches of 1,000 launches and 1,000 ends."""
    records, end = (
        [task("a1", waited=1) for _ in range(count)],
        TaskEnd("FINISHED", "COMMAND_EXITED", 10**9, 10**8, 0),
    )
    with tempfile.TemporaryDirectory() as directory:
        path, began_s = os.path.join(directory, "history"), time.process_time()
        with contextlib.closing(HistoryStore(path)) as store:
            for first in range(0, count, 1000):
                position = Position(first + 1, records[first].launched_ns + first)
                batch = Batch(position, None if first else position.stamp_ns)
                batch.add(position, records[first : first + 1000])
                batch.add(
                    position, [Ended(e.key, end) for e in records[max(0, first - 1000) : first]]
                )
                store.write(batch)
                store.trim(0, 1 << 40)
        each_us, each_bytes = (
            1e6 * (time.process_time() - began_s) / count,
            os.path.getsize(path) / count,
        )
    print(f"Writing the history: {each_us:.0f} us of CPU and {each_bytes:.0f} bytes per task")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--quick", action="store_true", help="use one tenth of the sizes")
    scale = 1 if parser.parse_args().quick else 10
    measure_accuracy(range(1, 2 * scale + 1))
    measure_fit(1000 * scale)
    measure_replay(100 * scale, 1000 * scale)
    measure_history(10_000 * scale)


if __name__ == "__main__":
    main()
