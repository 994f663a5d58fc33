"""`logs --tail` against the agent's own reader, and the prefixes of merged output."""

import asyncio
import os

import pytest

from agent.rpc.sandbox_files import _read_open
from protocol.messages.operator import ReadFile
from quorate.cli.commands.task import tail
from quorate.cli.commands.task.framework_logs import LinePrefixer


def read_tail(path, lines):
    """Return the bytes from the offset that `find_tail` selects, and the number of reads."""
    requests = []

    async def read(request):
        requests.append(request)
        return _read_open(file.fileno(), request, is_ended=True, is_output=True)

    with path.open("rb") as file:
        offset = asyncio.run(tail.find_tail(read, ReadFile(file="stdout"), lines))
        return os.pread(file.fileno(), 1 << 20, offset), len(requests)


@pytest.mark.parametrize("block", [1, 2, 3, 64])
@pytest.mark.parametrize(
    "content", [b"", b"\n", b"a", b"one\ntwo\nthree\n", b"one\n\n\nlast", b"\n\nx\n\n"]
)
def test_tail_selects_the_last_lines_for_any_block_size(tmp_path, monkeypatch, block, content):
    monkeypatch.setattr(tail, "BLOCK_BYTES", block)
    path = tmp_path / "stdout"
    path.write_bytes(content)
    for lines in range(6):
        expected = content.splitlines(keepends=True)[-lines:] if lines else []
        assert read_tail(path, lines)[0] == b"".join(expected)


def test_tail_of_a_large_file_reads_only_its_end(tmp_path):
    path = tmp_path / "stdout"
    path.write_bytes(b"line\n" * 1_000_000)
    assert read_tail(path, 2) == (b"line\nline\n", 2)


def test_tail_stops_at_output_that_the_agent_discarded(tmp_path):
    path = tmp_path / "stdout"
    with path.open("wb") as file:
        file.seek(1 << 20)
        file.write(b"rest of a line\none\ntwo\n")
    assert read_tail(path, 1)[0] == b"two\n"
    assert read_tail(path, 100)[0] == b"one\ntwo\n"


def test_prefix_starts_each_line_however_the_output_is_split():
    written = []
    lines = LinePrefixer(b"t| ", written.append)
    for content in (b"on", b"e\n\ntw", b"o"):
        lines.add(content)
    assert b"".join(written) == b"t| one\nt| \n"
    lines.finish()
    assert b"".join(written) == b"t| one\nt| \nt| two\n"
