"""Run seeds of the five schedulers, and check that the model finds the mutants."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.simulation.schedulers.mutants import MUTANTS
from tests.simulation.schedulers.world import ROUND

ROOT = Path(__file__).parents[3]
MUTANT_SEEDS = 100
# These effects depend on timing, so only many seeds are sure to show them.
EFFECTS = (
    *(f"{kind} minimum checked" for kind in ("service", "stateful", "aurora")),
    *(
        f"{kind} task killed: {reason}"
        for kind in ("service", "stateful", "cron", "batch", "aurora", "elastic")
        for reason in ("preempted", "agent_draining", "killed_by_framework", "reboot")
    ),
    "service rolled back by the scheduler",
    "service kept its volumes against a request",
    "service task crashed during a stuck update",
    "volume deleted",
)


def run(module, *arguments, hash_seed="random"):
    command = [sys.executable, "-m", f"tests.simulation.{module}", *map(str, arguments)]
    environment = os.environ | {"PYTHONHASHSEED": hash_seed}
    done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def counts_in(output):
    rows = (line.split(maxsplit=1) for line in output.splitlines() if line.startswith(" "))
    return {name: int(count) for count, name in rows if count.isdecimal()}


def planned_actions(counts):
    return [name.removesuffix(" (planned)") for name in counts if name.endswith(" (planned)")]


def test_schedulers_keep_their_rules_under_random_actions():
    """One test makes all three checks, because each would need the same seeds."""
    output = run("schedulers", 0, 2 * ROUND, "--trace", hash_seed="1")
    # These seeds plan each action twice. A full store or a busy service refuses a few of them.
    counts = counts_in(output)
    actions = planned_actions(counts)
    without_effect = [each for each in actions if not counts.get(each)]
    assert len(without_effect) < len(actions) / 5, without_effect
    # A seed repeats exactly, without the seeds before it and with another order of sets.
    repeated = run("schedulers", 1, 1, "--trace", hash_seed="2")
    trace, _ = repeated.split("seed 1: passed")
    assert trace in output


@pytest.mark.long
def test_many_seeds_pass_and_every_action_takes_effect():
    counts = counts_in(run("schedulers", 2 * ROUND, 100))
    assert [each for each in (*planned_actions(counts), *EFFECTS) if not counts.get(each)] == []


@pytest.mark.long
@pytest.mark.parametrize("fault", [each.fault for each in MUTANTS])
def test_model_finds_a_fault_that_is_put_back(fault):
    assert f"{fault}: seed " in run("schedulers.mutant_search", MUTANT_SEEDS, fault)
