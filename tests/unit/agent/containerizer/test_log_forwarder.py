"""What tasks write gets into their files, whoever dies on the way and however full the disk is."""

import contextlib
import os
import resource
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from agent.containerizer.cgroup_setup import CgroupPaths
from agent.containerizer.supervisor.log_forwarder import (
    HANDLES,
    MISSING,
    LogForwarder,
    open_pipe,
)

COUNT = 20_000
FLOOD = f"for number in range({COUNT}): print(number)"
UNLIMITED = (resource.RLIM_INFINITY, resource.RLIM_INFINITY)


class Streams:
    """The pipes and files of a task, and their log forwarder."""

    def __init__(self, directory: Path) -> None:
        self.files = (directory / "stdout", directory / "stderr")
        ends = [open_pipe(), open_pipe()]
        files = [os.open(path, os.O_CREAT | os.O_WRONLY, 0o600) for path in self.files]
        self.writing = [writing for _, writing in ends]
        self.descriptors = [*(reading for reading, _ in ends), *files]
        self.forwarder = LogForwarder(HANDLES.pack(*self.descriptors), CgroupPaths([], ""))

    def close_writing(self) -> None:
        while self.writing:
            os.close(self.writing.pop())

    def close(self) -> None:
        self.forwarder.stop()
        self.close_writing()
        for each in self.descriptors:
            os.close(each)


@pytest.fixture
def streams(tmp_path: Path) -> Iterator[Streams]:
    with contextlib.closing(Streams(tmp_path)) as opened:
        yield opened


def test_forwarder_ends_when_nobody_can_write_any_more(streams: Streams) -> None:
    streams.forwarder.start()
    os.write(streams.writing[0], b"said\n")
    os.write(streams.writing[1], b"complained\n")
    streams.close_writing()
    assert os.waitpid(streams.forwarder.pid, 0)[1] == 0
    streams.forwarder.pid = 0
    assert [path.read_bytes() for path in streams.files] == [b"said\n", b"complained\n"]


def test_nothing_is_lost_or_doubled_however_often_it_is_killed(streams: Streams) -> None:
    with subprocess.Popen([sys.executable, "-c", FLOOD], stdout=streams.writing[0]) as writer:
        while writer.poll() is None:
            carried = streams.files[0].stat().st_size
            streams.forwarder.start()
            while streams.files[0].stat().st_size == carried and writer.poll() is None:
                time.sleep(0.0001)
            streams.forwarder.stop()
    streams.forwarder.drain()
    assert streams.files[0].read_text().split() == [str(number) for number in range(COUNT)]


def test_what_is_left_is_written_though_somebody_could_go_on(streams: Streams) -> None:
    os.write(streams.writing[0], b"last words\n")
    streams.forwarder.drain()
    assert streams.files[0].read_bytes() == b"last words\n"


def test_output_that_a_file_does_not_take_is_dropped_and_that_is_said(streams: Streams) -> None:
    """As on a full disk: the task goes on."""
    streams.forwarder.start()
    resource.prlimit(streams.forwarder.pid, resource.RLIMIT_FSIZE, (10, resource.RLIM_INFINITY))
    chunk = b"x" * 1000
    for _ in range(1000):  # more than the pipe holds
        os.write(streams.writing[0], chunk)
    resource.prlimit(streams.forwarder.pid, resource.RLIMIT_FSIZE, UNLIMITED)
    while MISSING not in streams.files[0].read_bytes():
        os.write(streams.writing[0], b"x")
    os.write(streams.writing[0], b"more\n")
    streams.close_writing()
    os.waitpid(streams.forwarder.pid, 0)
    streams.forwarder.pid = 0
    content = streams.files[0].read_bytes()
    assert content.startswith(b"x" * 10 + MISSING)
    assert content.endswith(b"more\n")


def test_output_that_begins_anew_has_no_hole(streams: Streams) -> None:
    """Its file was emptied because it was too long, or by the task itself."""
    streams.forwarder.start()
    os.write(streams.writing[0], b"old\n")
    while not streams.files[0].read_bytes():
        time.sleep(0.001)
    os.truncate(streams.files[0], 0)
    os.write(streams.writing[0], b"new\n")
    streams.close_writing()
    os.waitpid(streams.forwarder.pid, 0)
    streams.forwarder.pid = 0
    assert streams.files[0].read_bytes() == b"new\n"


def test_forwarder_keeps_nothing_open_but_pipes_and_files(streams: Streams) -> None:
    others = [os.open(os.devnull, os.O_RDONLY) for _ in range(40)]
    for each in others:
        os.set_inheritable(each, True)
    streams.forwarder.start()
    kept = Path(f"/proc/{streams.forwarder.pid}/fd")
    os.write(streams.writing[0], b"said\n")
    while not streams.files[0].read_bytes():  # it has begun
        time.sleep(0.001)
    assert sorted(int(path.name) for path in kept.iterdir()) == sorted(streams.descriptors)
    for each in others:
        os.close(each)
