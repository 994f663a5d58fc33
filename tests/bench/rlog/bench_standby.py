"""How soon the next scheduler leads when the first dies, and parts of the log with it."""

import argparse
import asyncio
import itertools
import os
import signal
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from protocol.support.library_logging import silence_logging
from quorate.cli.dev.processes import Child
from rlog.client import Connection
from tests.bench.measure import describe_place, median
from tests.bench.work_dirs import bench_directory
from tests.support.standalone_log import LoneLog, fail_over, running_log

MEMBERS = 3
STATE_MIB = 64
VALUE = 1 << 18


@dataclass(frozen=True, slots=True)
class Scene:
    """What was before, and what dies with the leading program."""

    name: str
    end_leader: Callable[[Child], None] = lambda leader: None
    state_mib: int = 0
    transfers: int = 0


def hang(leader: Child) -> None:
    """Stop a process, with its links open."""
    os.kill(leader.pid, signal.SIGSTOP)


SCENES = (
    Scene("the leading program dies"),
    Scene("and the leader of the log", Child.kill),
    Scene("or that one hangs", hang),
    Scene("the same, after 3 transfers", hang, transfers=3),
    Scene(f"the same, with {STATE_MIB} MiB of state", hang, state_mib=STATE_MIB),
)


async def fill(log: Connection, mib: int) -> None:
    """Store so much in spaces of 8 MiB."""
    for number in range(mib // 8):
        space = log.space(f"filled-{number}")
        await asyncio.gather(*(space.store(f"{key}", os.urandom(VALUE)) for key in range(32)))


async def take_over(lone: LoneLog, scene: Scene) -> float:
    """Return the seconds from the first's last renewal and death to the next one's leadership."""
    async with lone.connect() as log, lone.connect() as other:
        await fill(log, scene.state_mib)
        leader = await asyncio.to_thread(lone.leader)
        *_, took_s = await fail_over(log, other, lambda: scene.end_leader(leader))
    return took_s


def run(scene: Scene, directory: Path) -> float:
    """Return the seconds that it took in a log of its own: members remember slow leaders."""
    with running_log(MEMBERS, directory) as lone:
        for _ in range(scene.transfers):
            leader = lone.members.index(lone.leader())
            lone.do("masters", "transfer", lone.addresses[(leader + 1) % MEMBERS])
        took_s = asyncio.run(take_over(lone, scene))
        for child in lone.members:
            if child.is_running:
                os.kill(child.pid, signal.SIGCONT)
    return took_s


def main() -> int:
    """Print a table of seconds."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=9)
    parser.add_argument("--quick", action="store_true", help="two rounds")
    chosen = parser.parse_args()
    rounds = 2 if chosen.quick else chosen.rounds
    silence_logging()
    print(f"{'seconds, ' + str(rounds) + ' rounds':<40}{'median':>8}{'max':>8}")
    with bench_directory() as place:
        numbers = itertools.count()
        for scene in SCENES:
            took_s = [run(scene, Path(place) / str(next(numbers))) for _ in range(rounds)]
            print(f"{scene.name:<40}{median(took_s):8.2f}{max(took_s):8.2f}", flush=True)
    print(describe_place())
    return 0


if __name__ == "__main__":
    sys.exit(main())
