"""The runtime directory: claims are taken once, records are whole or absent."""

import os
from pathlib import Path

import pytest

from agent.containerizer import runtime_dir
from agent.containerizer.runtime_dir import ExitRecord, LaunchSpec, PidRecord

PID = PidRecord(7, 8, 5, 6, 3, 4, "boot")


def test_order_survives_writing(tmp_path: Path) -> None:
    order = LaunchSpec("c", ["a b", "é"], {"K": "v"}, "/s", 1, 2, 3, "", "h", True, {"version": 1})
    runtime_dir.write_spec(str(tmp_path), order)
    assert runtime_dir.read_spec(str(tmp_path)) == order
    assert (tmp_path / "spec.json").stat().st_mode & 0o77 == 0  # environments hold secrets


def test_claim_is_taken_once(tmp_path: Path) -> None:
    claim = runtime_dir.take_claim(str(tmp_path))
    with pytest.raises(FileExistsError):
        runtime_dir.take_claim(str(tmp_path))
    os.close(claim)


def test_claim_tells_whether_its_holder_lives(tmp_path: Path) -> None:
    directory = str(tmp_path)
    assert not runtime_dir.is_supervised(directory)
    claim = runtime_dir.take_claim(directory)
    assert runtime_dir.is_supervised(directory)
    os.close(claim)
    assert runtime_dir.is_claimed(directory)
    assert not runtime_dir.is_supervised(directory)
    runtime_dir.drop_claim(directory)
    assert not runtime_dir.is_claimed(directory)


def test_pid_record_survives_writing(tmp_path: Path) -> None:
    assert runtime_dir.read_pid(str(tmp_path)) is None
    runtime_dir.write_pid(str(tmp_path), runtime_dir.encode_pid(PID))
    assert runtime_dir.read_pid(str(tmp_path)) == PID


@pytest.mark.parametrize("kept", [0, 1, 20])
def test_pid_record_torn_by_a_power_cut_is_absent(tmp_path: Path, kept: int) -> None:
    runtime_dir.write_pid(str(tmp_path), runtime_dir.encode_pid(PID))
    path = tmp_path / "pid.json"
    path.write_bytes(path.read_bytes()[:kept])
    assert runtime_dir.read_pid(str(tmp_path)) is None


@pytest.mark.parametrize("kept", [0, 1, 20])
def test_exit_record_torn_by_a_power_cut_is_absent(tmp_path: Path, kept: int) -> None:
    runtime_dir.write_exit(str(tmp_path), ExitRecord(exit_code=3))
    path = tmp_path / "exit.json"
    path.write_bytes(path.read_bytes()[:kept])
    assert runtime_dir.read_exit(str(tmp_path)) is None


def test_exit_record_replaces_no_half_of_itself(tmp_path: Path) -> None:
    assert runtime_dir.read_exit(str(tmp_path)) is None
    (tmp_path / "exit.json.tmp").write_text('{"exit_')  # an earlier try that was cut short
    record = ExitRecord(exit_code=3, cpu_ns=4)
    runtime_dir.write_exit(str(tmp_path), record)
    assert runtime_dir.read_exit(str(tmp_path)) == record
    assert not (tmp_path / "exit.json.tmp").exists()
