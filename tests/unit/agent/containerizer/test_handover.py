"""Processes that become a program in memory which is lent to them."""

import subprocess
import sys

import pytest

BEGIN = """
import os, signal, sys
from agent.containerizer import handover
from agent.containerizer.handover import Program, forget_imports, lend
from agent.containerizer.linux.namespaces import block_signals

if sys.argv[1] == "copied":
    handover._lend = None
block_signals(is_all=True)
lender, faults = os.getpid(), []

def become(*paths):
    def begin():
        print(os.getppid() == lender, os.getpid() != lender, flush=True)
        forget_imports()
        return Program(paths, ["sh", "-c", "echo $WORD; exit 3"], {"WORD": "said"}, tell)
    return begin

def tell(fault):
    print(type(fault).__name__, flush=True)
"""
FIRST_THAT_RUNS = """
task = lend(become("/nothing", "/etc/passwd", "/bin/sh"))
print(os.waitstatus_to_exitcode(os.waitpid(task, 0)[1]), flush=True)
import wave  # where it had forgotten how, we have not
"""
NONE_RUNS = """
task = lend(become("/nothing", "/etc/passwd", "/nothing/either"))
print(os.waitstatus_to_exitcode(os.waitpid(task, 0)[1]), flush=True)
"""
KILLED = """
lend(lambda: os.kill(os.getpid(), signal.SIGKILL))
print("went on in memory that was left at any moment")
"""
each_memory = pytest.mark.parametrize("memory", ["shared", "copied"])


def run(code: str, memory: str = "shared") -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-c", BEGIN + code, memory]
    return subprocess.run(command, capture_output=True, text=True, check=False, timeout=60)


@each_memory
def test_child_becomes_the_first_program_that_runs(memory: str) -> None:
    done = run(FIRST_THAT_RUNS, memory)
    assert done.stdout.splitlines() == ["True True", "said", "3"], done.stderr
    assert done.returncode == 0


@each_memory
def test_fault_that_says_most_is_told_when_no_program_runs(memory: str) -> None:
    assert run(NONE_RUNS, memory).stdout.splitlines() == ["True True", "PermissionError", "127"]


def test_lender_ends_when_its_memory_is_left_in_disorder() -> None:
    done = run(KILLED)
    assert (done.stdout, done.returncode) == ("", 1)


def test_child_ends_with_its_lender() -> None:
    code = """
from agent.containerizer.linux.namespaces import set_die_with_parent
import time

def begin():
    set_die_with_parent(is_bound=True)
    print("waits", flush=True)
    time.sleep(3600)

lend(begin)
"""
    command = [sys.executable, "-c", BEGIN + code, "shared"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as lender:
        assert lender.stdout
        assert lender.stdout.readline()
        lender.kill()
        assert lender.stdout.read() == ""  # this ends when nobody has it open any more
