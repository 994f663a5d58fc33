"""Three power cuts, fifty with `--long`; others: `python -m tests.faults.programs.power_cuts --cuts
N`.
"""

import random
import sys
import threading
from pathlib import Path

import pytest

from tests.faults.conftest import Lasting
from tests.faults.harness.disks import make_disk
from tests.faults.harness.outage import booted, needs_disks
from tests.faults.programs.power_cut_agent import READY
from tests.faults.programs.power_cuts import BOOT_S_MAX, torment
from tests.support.netns import with_own_mounts

AGENT = "tests.faults.programs.power_cut_agent"
pytestmark = needs_disks


def test_power_cuts_lose_and_repeat_nothing_acknowledged(tmp_path: Path, lasting: Lasting) -> None:
    seed = random.Random().randrange(10**6)
    print(f"seed {seed}")
    tally = with_own_mounts(lambda: torment(tmp_path, lasting.power_cuts, seed))
    assert tally.held > 0


def test_a_log_without_fsync_does_not_survive_them(tmp_path: Path, lasting: Lasting) -> None:
    with pytest.raises(AssertionError, match=r"are lost|ended with status"):
        with_own_mounts(lambda: torment(tmp_path, lasting.power_cuts, 1, is_forgetful=True))


@pytest.mark.long
def test_agent_tells_after_a_power_cut_what_became_of_its_tasks(tmp_path: Path) -> None:
    """Also of one that ended while no agent was there: its record alone says so."""
    disk, said = tmp_path / "disk.img", list[str]()

    def run() -> None:
        make_disk(disk)
        for _ in range(2):
            with booted(tmp_path, [disk], [sys.executable, "-m", AGENT]) as machine:
                deadline = threading.Timer(BOOT_S_MAX, machine.cut_power)
                deadline.start()
                for line in machine.lines():
                    said.append(line)
                    if line == READY:
                        machine.cut_power()
                deadline.cancel()

    with_own_mounts(run)
    print(*said, sep="\n")
    told = [
        "runs FAILED AGENT_RESTARTED",
        "ends-unheard FINISHED COMMAND_EXITED",
        "ends FINISHED COMMAND_EXITED",
        "data kept",
    ]
    assert [line for line in said if line in (READY, *told)] == [READY, *told]
