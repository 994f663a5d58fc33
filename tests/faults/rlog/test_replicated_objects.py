"""Replicated objects in real processes, while a replica and the log's leader are killed."""

import contextlib
import json
import os
import re
import subprocess
import sys
from pathlib import Path

from tests.support.clusters import running_cluster
from tests.support.standalone_log import running_log

PAGE = Path(__file__).parents[3] / "docs/frameworks/replicated-objects.md"


@contextlib.contextmanager
def started(*arguments):
    command = [sys.executable, "-m", "tests.faults.programs.object_replica", *map(str, arguments)]
    with subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1
    ) as process:
        try:
            yield process
        finally:
            process.kill()


def play_rounds(process, count):
    return [int(process.stdout.readline()) for _ in range(count)][-1]


def final_states(replicas):
    for process in replicas:
        process.stdin.write("stop\n")
    for process in replicas:
        assert "idle\n" in process.stdout
    for process in replicas:
        process.stdin.write("report\n")
    return [json.loads(process.stdout.readline()) for process in replicas]


def check_agreement_after_kills(target, kill_leader):
    with contextlib.ExitStack() as stack:
        a, b, killed = (stack.enter_context(started(*target, name)) for name in "abc")
        acknowledged = [play_rounds(process, 15) for process in (a, b, killed)][-1]
        killed.kill()
        kill_leader()
        restarted = stack.enter_context(started(*target, "d"))
        play_rounds(restarted, 15)
        states = final_states([a, b, restarted])
    assert states[0] == states[1] == states[2]
    rounds, order, _, total, _ = states[0]
    assert rounds["c"] >= acknowledged
    for name in "abd":  # every call exactly once, in the order of its replica
        made = [each for each in order if each[0] == name]
        assert made == [f"{name}-{number}" for number in range(1, rounds[name] + 1)]
    assert total - sum(rounds.values()) in (0, 1)  # the killed replica may have left half a round


def test_three_replicas_agree_after_kills_on_a_standalone_log(tmp_path):
    with running_log(3, tmp_path) as log:
        target = ("log", ",".join(log.addresses), log.credentials)
        check_agreement_after_kills(target, lambda: log.leader().kill())


def test_three_replicas_agree_after_kills_on_the_masters_log(tmp_path):
    with running_cluster(3, 0, tmp_path) as cluster:
        environment = cluster.environment()
        target = ("masters", environment["QUORATE_MASTERS"], environment["QUORATE_CREDENTIALS"])
        masters = cluster.embedded.masters
        check_agreement_after_kills(target, lambda: masters[cluster.leader()].kill())


def test_example_of_the_manual(tmp_path):
    program = re.search(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL)[1]
    with running_log(1, tmp_path) as log:
        added = {"QUORATE_LOG": log.addresses[0], "QUORATE_CREDENTIALS": str(log.credentials)}
        printed = [
            subprocess.check_output([sys.executable, "-c", program], env=os.environ | added)
            for _ in range(2)
        ]
    assert printed == [b"run 1: 10 bolts\n", b"run 2: 20 bolts\n"]
