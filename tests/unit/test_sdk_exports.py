"""The names that `quorate` exports, and the reference pages that are generated from the code."""

import ast
import subprocess
import sys
from pathlib import Path

import pytest

import quorate


def test_type_stub_lists_the_same_names_from_the_same_modules():
    stub = ast.parse(Path(quorate.__file__).with_suffix(".pyi").read_text())
    imports = [node for node in stub.body if isinstance(node, ast.ImportFrom)]
    stubbed = {(node.module, alias.name) for node in imports for alias in node.names}
    assert stubbed == {(m, name) for m, names in quorate.EXPORTS.items() for name in names.split()}
    assert sorted(ast.literal_eval(stub.body[-1].value)) == quorate.__all__


def test_every_export_resolves_and_an_unknown_name_does_not():
    assert [getattr(quorate, name).__name__ for name in quorate.__all__] == quorate.__all__
    with pytest.raises(AttributeError, match="no attribute 'Drivr'"):
        _ = quorate.Drivr


def test_importing_the_package_loads_none_of_the_sdk():
    program = "import sys, quorate; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", program], text=True).split()
    assert {"protocol", "rlog", "schedulers"}.isdisjoint(loaded)


def test_reference_pages_are_current():
    command = [sys.executable, "-m", "quorate.reference", "--check"]
    ran = subprocess.run(command, capture_output=True, text=True, check=False)
    assert ran.returncode == 0, ran.stderr
