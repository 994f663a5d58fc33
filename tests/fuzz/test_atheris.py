"""A coverage-guided run of every fuzz target, in `make test-all`."""

import importlib.util
import subprocess
import sys

import pytest

from protocol.codecs.loader import ROOT
from tests.fuzz.targets import TARGETS

RUNS = 100_000


@pytest.mark.long
@pytest.mark.skipif(not importlib.util.find_spec("atheris"), reason="atheris is not installed")
@pytest.mark.parametrize("name", TARGETS)
def test_fuzzer_finds_no_defect(name, tmp_path):
    command = [sys.executable, "-m", "tests.fuzz", name, tmp_path, f"-runs={RUNS}", "-seed=1"]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, errors="replace")
    assert result.returncode == 0, result.stdout[-4000:] + result.stderr[-4000:]
    assert f"Done {RUNS} runs" in result.stderr
