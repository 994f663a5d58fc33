"""What OCI runtimes are told, and what they say."""

import json
from pathlib import Path

import pytest

from agent.containerizer.oci import runtime
from agent.containerizer.oci.containerizer import RuntimeUnusable, find_runtime
from agent.containerizer.oci.spec import merge_patch
from agent.containerizer.runtime_dir import LaunchSpec, StepError


@pytest.mark.parametrize(
    ("changes", "amended"),
    [
        ({}, {"a": {"b": 1, "c": [1, 2]}}),
        ({"a": {"b": None}}, {"a": {"c": [1, 2]}}),
        ({"a": {"c": [3], "d": {"e": None}}}, {"a": {"b": 1, "c": [3], "d": {}}}),
        ({"a": 5, "f": {"g": 6}}, {"a": 5, "f": {"g": 6}}),
    ],
)
def test_configuration_is_amended_as_rfc_7396_has_it(changes: object, amended: object) -> None:
    assert merge_patch({"a": {"b": 1, "c": [1, 2]}}, changes) == amended


@pytest.mark.parametrize(
    ("said", "step", "text"),
    [
        ('exec: "x": executable file not found in $PATH', "lookup", "x: not found in PATH"),
        ("executable file `x` not found in $PATH: No such file", "lookup", "x: not found in PATH"),
        ('exec: "x": permission denied', "exec", "x: not executable"),
        ("writing file `memory.max`: Permission denied", "runtime", None),
    ],
)
def test_words_about_the_command_become_ours(said: str, step: str, text: str | None) -> None:
    explained = runtime.explain_command("x", StepError("runtime", said))
    assert (explained.step, explained.text) == (step, text or said)


def test_runtime_that_hangs_is_ended(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    program = tmp_path / "slow"
    program.write_text("#!/bin/sh\nexec sleep 3600\n")
    program.chmod(0o755)
    monkeypatch.setattr(runtime, "RUNTIME_S_MAX", 0.01)
    plain = LaunchSpec(
        "c", [], {}, str(tmp_path), 0, 0, 0, "", "", has_namespaces=False, hierarchy={}
    )
    order = plain._replace(runtime=str(program))
    with pytest.raises(StepError, match="slow create did not finish within"):
        runtime.run_runtime(order, str(tmp_path), "create", "c")


def test_settings_that_cannot_be_used_are_named(tmp_path: Path) -> None:
    with pytest.raises(RuntimeUnusable, match="oci_runtime: nowhere was not found"):
        find_runtime("nowhere")
    changes = tmp_path / "changes.json"
    for content, complaint in (("{", "Expecting"), ("[]", "does not contain a JSON object")):
        changes.write_text(content)
        with pytest.raises(RuntimeUnusable, match=f"oci_changes: {changes}.*{complaint}"):
            find_runtime("sh", str(changes))
    changes.write_text(json.dumps({"hostname": "h"}))
    assert find_runtime("sh", str(changes)).changes == {"hostname": "h"}
