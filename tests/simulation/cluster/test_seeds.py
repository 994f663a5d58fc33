"""Seeds of the whole cluster, and the proof that broken code does not survive them."""

from __future__ import annotations

import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.simulation.cluster.mutations import MUTATIONS
from tests.simulation.engine.disks import MEMORY
from tests.support.effort import effort

ROOT = Path(__file__).parents[3]
SEEDS = {"cluster": effort(24, 300), "keeping": effort(4, 60)}
# Few seeds lose a placement. After a change of timing, choose a quick range that covers `SEEN`.
FIRST_SEEDS = {"cluster": effort(17, 1), "keeping": 1}
SEEN = {  # that the seeds must have brought about, at least once
    "cluster": (
        *("done KillTaskByOperator", "done SetWeight", "done SetQuota", "done SetPolicy"),
        *("done SetBooking", "done RemoveBooking", "done DeactivateAgent", "done ActivateAgent"),
        *("done DrainAgent", "done DeclareGone", "done LiftGuard", "done ScheduleWindow"),
        *("done EndWindow", "done ReserveByOperator", "done UnreserveByOperator"),
        *("done ChangeVolume", "done ResizeTaskByOperator", "frameworks that left"),
        *("inverse offers", "machines replaced", "roles revived"),
        *("roles suppressed", "roles and filters set", "tasks in groups"),
        *("tasks that replace others", "placements made", "placements lost"),
    ),
    "keeping": (),
}
HALVES = 2  # processes side by side
MUTATION_SEEDS_MAX = 48
MUTANTS = list(MUTATIONS)[:: effort(3, 1)]  # Mutants test the simulator, so a sample is enough.
FOUND = [
    line.split(maxsplit=2)
    for line in (Path(__file__).parent / "found.txt").read_text().splitlines()
    if line and not line.startswith("#")
][:: effort(4, 1)]


def start(*arguments: str) -> subprocess.Popen[str]:
    command = [sys.executable, "-m", "tests.simulation", *arguments]
    return subprocess.Popen(
        command, cwd=ROOT, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    )


@pytest.mark.parametrize("world", SEEDS)
def test_world_keeps_its_promises_under_seeded_faults(world: str) -> None:
    first, share = FIRST_SEEDS[world], SEEDS[world] // HALVES
    of_world = ("--world", world, "--seeds", str(share), "--jobs", "1")
    running = [start("--first", str(first + half * share), *of_world) for half in range(HALVES)]
    told = [process.communicate()[0] for process in running]
    text = "\n".join(told)
    assert [process.returncode for process in running] == [0] * HALVES, text
    assert [each for each in SEEN[world] if f"{each} " not in text] == []


@pytest.mark.parametrize(("world", "seed", "mistake"), FOUND)
def test_what_a_seed_once_found_stays_mended(world: str, seed: str, mistake: str) -> None:
    process = start("--world", world, "--seed", seed)
    told, _ = process.communicate()
    assert process.returncode == 0, f"{mistake}:\n{told}"


@pytest.mark.parametrize("world", effort(["cluster"], SEEDS))
def test_a_seed_replays_exactly(world: str) -> None:
    replay = ("--world", world, "--seed", "7", "--fingerprint")
    first, second = (start(*replay).communicate()[0] for _ in range(2))
    assert "fingerprint" in first
    assert first == second


@pytest.mark.parametrize("name", MUTANTS)
@pytest.mark.long
def test_simulation_finds_a_mistake_put_back(name: str) -> None:
    seeds = ("--first", str(MUTATIONS[name].first_seed), "--seeds", str(MUTATION_SEEDS_MAX))
    process = start("--mutation", name, *seeds, "--jobs", "1", "--until-broken")
    told, _ = process.communicate()
    assert process.returncode == 1, f"{name} survived {MUTATION_SEEDS_MAX} seeds:\n{told}"
    assert "broken" in told


@pytest.mark.parametrize("how", [signal.SIGTERM, signal.SIGINT])
def test_a_run_that_is_ended_leaves_no_files(how: signal.Signals) -> None:
    process = start("--seeds", "10000")
    assert process.stdout and "10000 seeds" in process.stdout.readline()
    disks = f"quorate-simulation-{process.pid}-*"
    assert [*Path(MEMORY).glob(disks)]
    process.send_signal(how)
    process.communicate()
    assert [*Path(MEMORY).glob(disks)] == []
