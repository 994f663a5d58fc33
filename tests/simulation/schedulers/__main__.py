"""Run seeds: `python -m tests.simulation.schedulers FIRST COUNT`.

A seed that fails prints its trace. The last lines count the actions that took effect.
"""

import argparse
import gc
import signal
import sys
import time
from collections import Counter

from quorate.testing.loop import collect_seldom, quiet_leftovers
from tests.simulation.schedulers.world import run_seed


def main() -> int:
    """Return 1 if a seed has failed."""
    parser = argparse.ArgumentParser("python -m tests.simulation.schedulers", description=__doc__)
    parser.add_argument("first", type=int, help="The first seed.")
    parser.add_argument("count", type=int, help="The number of seeds.")
    parser.add_argument("--trace", action="store_true", help="Print the trace of every seed.")
    options = parser.parse_args()
    quiet_leftovers()
    collect_seldom()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # The masters' files are removed.
    counts: Counter[str] = Counter()
    failed = []
    for seed in range(options.first, options.first + options.count):
        trace = run_seed(seed)
        counts += trace.counts
        failed += [seed] if trace.violation else []
        if trace.violation or options.trace:
            print(trace.describe(), flush=True)
        gc.collect()
    for name, count in sorted(counts.items()):
        print(f"{count:8}  {name}")
    print(f"{options.count} seeds in {time.process_time():.0f} s of CPU time; failed: {failed}")
    return int(bool(failed))


if __name__ == "__main__":
    sys.exit(main())
