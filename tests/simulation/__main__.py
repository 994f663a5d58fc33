"""Run seeds: `python -m tests.simulation --seeds 10000`, or one in detail: `--seed 17 --world log`.

There are three worlds: `log` (Raft and its store alone), `keeping` (masters and those who keep
state in them) and `cluster` (masters, agents, schedulers). Seeds are dealt to all of them, three
fifths of the time to the log, or are of one `--world`. 10,000 take two processors about 45 minutes.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import signal
import sys
import zlib

from quorate.testing.loop import collect_seldom, quiet_leftovers
from tests.simulation.cluster.mutations import MUTATIONS
from tests.simulation.engine.campaign import WORLDS, Campaign, deal


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m tests.simulation",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--world", choices=[*WORLDS, "all"], default="all")
    parser.add_argument("--seeds", type=int, default=50, help="how many in all")
    parser.add_argument("--first", type=int, default=1, help="seed of each world")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="how many at a time")
    parser.add_argument("--seed", type=int, help="only this one, with its story")
    parser.add_argument("--fingerprint", action="store_true", help="what two equal runs share")
    parser.add_argument("--mutation", choices=list(MUTATIONS), help="put this mistake back")
    parser.add_argument("--until-broken", action="store_true", help="stop at the first finding")
    chosen = parser.parse_args()
    quiet_leftovers()
    collect_seldom()
    mutation = MUTATIONS[chosen.mutation] if chosen.mutation else None
    if mutation and chosen.world == "all":
        chosen.world = mutation.world
    is_all = chosen.world == "all"
    with mutation.put_back() if mutation else contextlib.nullcontext():
        if chosen.seed is not None:
            worlds = WORLDS if is_all else [chosen.world]
            broken = [run_one(each, chosen.seed, chosen.fingerprint) for each in worlds]
            return int(any(broken))
        counts = deal(chosen.seeds) if is_all else {chosen.world: chosen.seeds}
        return min(Campaign(counts, chosen.first, chosen.jobs, chosen.until_broken).run(), 1)


def run_one(world: str, seed: int, is_fingerprinted: bool) -> bool:
    """Tell what a seed does; return whether a promise was broken."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # it leaves no files behind
    outcome = WORLDS[world](seed)
    print("\n".join(outcome.story))
    if is_fingerprinted:
        story = zlib.crc32("\n".join(outcome.story).encode())
        print(f"fingerprint {story:08x} {outcome.messages} messages {outcome.virtual_s!r} s")
    print(f"{world}: {outcome.broken or 'every promise held'}")
    return bool(outcome.broken)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
