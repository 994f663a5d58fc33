"""OCI runtimes for tests: installed on this machine, or unpacked by the Makefile."""

import os
import shutil
from pathlib import Path

import pytest

from agent.containerizer.host_features import Runtime

NAMES = ("runc", "crun")
PROGRAMS = Path(__file__).parents[2] / ".venv/debian/usr"
LIBRARIES = PROGRAMS / "lib" / f"{os.uname().machine}-linux-gnu"
PATHS = (PROGRAMS / "bin", PROGRAMS / "sbin")


def find_runtime(name: str) -> Runtime:
    """Return a runtime; skips the test where it is missing."""
    program = find_program(name)
    if not program:
        pytest.skip(f"{name} is neither installed nor unpacked, as `make test` does it")
    return Runtime(program)


def find_program(name: str) -> str:
    """Return the path of a runtime, or nothing."""
    if found := shutil.which(name):
        return found
    program = shutil.which(name, path=os.pathsep.join(map(str, PATHS)))
    if program is None:
        return ""
    starter = PROGRAMS / f"{name}-with-libraries"
    if not starter.exists():
        fresh = starter.with_suffix(f".{os.getpid()}")
        fresh.write_text(f'#!/bin/sh\nLD_LIBRARY_PATH="{LIBRARIES}" exec "{program}" "$@"\n')
        fresh.chmod(0o755)
        fresh.rename(starter)
    return str(starter)
