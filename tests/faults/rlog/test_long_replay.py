"""Replay of a long log at start-up. `tests.faults.programs.long_replay` runs a longer one."""

import asyncio
from pathlib import Path

import pytest

from tests.faults.programs.long_replay import CALLERS, COMPACTIONS, replay

SHORT, LONG = 50_000, 150_000
GROWTH_BYTES_MAX = 24 << 20  # what is in flight; the entries that it has more would take 31 MB


@pytest.mark.long
def test_folding_three_times_as_many_events_takes_no_more_memory(tmp_path: Path) -> None:
    found = []
    for events in (SHORT, LONG):
        directory = tmp_path / str(events)
        directory.mkdir()
        found.append(asyncio.run(replay(directory, events)))
    print(*found, sep="\n")
    assert all(each.compacted >= COMPACTIONS for each in found)
    assert all(each.compacted <= CALLERS * COMPACTIONS for each in found)
    assert found[1].peak_bytes - found[0].peak_bytes < GROWTH_BYTES_MAX
