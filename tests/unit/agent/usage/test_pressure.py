"""Pressure: what the kernel and tasks say of how they fare."""

import os
from pathlib import Path

import pytest

from agent.usage.pressure import LATENCY_FILE, Memory, read_latency, read_memory, waiting_milli
from protocol.messages.values import ContainerUsage

PSI = "some avg10={} avg60=0.00 avg300=0.00 total=9\nfull avg10=0.00 total=1\n"


@pytest.mark.parametrize(
    ("available", "stalled", "memory"),
    [
        (500, "0.00", Memory()),
        (500, "9.99", Memory()),
        (40, "0.00", Memory("only 4% of the host's memory is available")),
        (20, "0.00", Memory("only 2% of the host's memory is available", is_critical=True)),
        (500, "12.50", Memory("processes wait for memory 12.5% of the time")),
        (500, "30.00", Memory("processes wait for memory 30% of the time", is_critical=True)),
    ],
)
def test_memory_is_short_or_waited_for(
    tmp_path: Path, available: int, stalled: str, memory: Memory
) -> None:
    (tmp_path / "pressure").mkdir()
    (tmp_path / "pressure/memory").write_text(PSI.format(stalled))
    text = f"MemTotal:  1000 kB\nMemFree: 1 kB\nMemAvailable:   {available} kB\n"
    (tmp_path / "meminfo").write_text(text)
    assert read_memory(tmp_path) == memory


def test_kernel_without_pressure_is_believed_to_be_well(tmp_path: Path) -> None:
    assert read_memory(tmp_path) == Memory()


def test_waiting_is_of_the_last_two_samples() -> None:
    first = ContainerUsage(cpu_stalled_ns=5, stamp_ns=0)
    assert waiting_milli([first]) == 0
    assert waiting_milli([first, ContainerUsage(cpu_stalled_ns=25, stamp_ns=100)]) == 200


@pytest.mark.parametrize(
    ("content", "fault"),
    [
        ("23.5 20\n", "its latency is 23.5, above the target of 20"),
        ("20 20", ""),
        ("a b", ""),
        ("5", ""),
        ("", ""),
    ],
)
def test_latency_above_what_it_should_be_is_told(tmp_path: Path, content: str, fault: str) -> None:
    (tmp_path / LATENCY_FILE).write_text(content)
    assert read_latency(tmp_path) == fault


def test_latency_is_read_of_plain_files_only(tmp_path: Path) -> None:
    assert read_latency(tmp_path) == ""
    os.mkfifo(tmp_path / LATENCY_FILE)
    assert read_latency(tmp_path) == ""
    (tmp_path / LATENCY_FILE).unlink()
    (tmp_path / "secret").write_text("9 1")
    (tmp_path / LATENCY_FILE).symlink_to("secret")
    assert read_latency(tmp_path) == ""
