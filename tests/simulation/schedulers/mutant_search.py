"""Find the first seed that detects each mutant.

`python -m tests.simulation.schedulers.mutant_search [SEEDS] [WORD]` tries only the mutants with
this word in their description.
"""

import sys

from quorate.testing.loop import collect_seldom, quiet_leftovers
from tests.simulation.schedulers.mutants import MUTANTS


def main() -> int:
    """Print the violation that each mutant causes, and return the number of missed mutants."""
    seeds = range(int(sys.argv[1]) if len(sys.argv) > 1 else 100)
    word = sys.argv[2] if len(sys.argv) > 2 else ""
    quiet_leftovers()
    collect_seldom()
    missed = 0
    for mutant in (each for each in MUTANTS if word in each.fault):
        trace = mutant.find(seeds)
        missed += trace is None
        result = f"seed {trace.seed}, {trace.violation}" if trace else "MISSED"
        print(f"{mutant.fault}: {result}", flush=True)
    return missed


if __name__ == "__main__":
    sys.exit(main())
