"""Files of tasks are put together line by line, and what is missing is told where it is."""

import pytest

from protocol.messages.operator import FileChunk
from protocol.model.file_chunks import ChunkAssembler


class Reader:
    """Writes all that it is told into one list."""

    def __init__(self) -> None:
        self.said: list[bytes | str] = []
        self.pieces = ChunkAssembler(self.said.append, self.said.append)

    def add(self, content: bytes, end: int, size: int) -> None:
        chunk = FileChunk(content=content, size_bytes=size, next=end)
        assert self.pieces.has_new_data(chunk)
        self.pieces.add(chunk)


def test_half_a_line_waits_for_its_rest_where_that_is_there() -> None:
    reader = Reader()
    reader.add(b"one\ntw", 6, 8)
    reader.add(b"o\n", 8, 8)
    assert reader.said == [b"one\n", b"two\n"]


def test_half_a_line_is_shown_at_once_where_there_is_no_more() -> None:
    reader = Reader()
    reader.add(b"one\n$ ", 6, 6)
    reader.add(b"ls\n", 9, 9)
    assert reader.said == [b"one\n$ ", b"ls\n"]


def test_line_without_end_is_shown_in_pieces_and_at_the_end() -> None:
    reader = Reader()
    reader.add(b"abcd", 4, 9)
    reader.add(b"e\nf", 7, 9)
    reader.pieces.finish()
    assert reader.said == [b"abcd", b"e\n", b"f"]


def test_lines_on_both_sides_of_a_gap_are_not_joined() -> None:
    reader = Reader()
    reader.add(b"one\ntw", 6, 100)
    reader.add(b"nine\n", 55, 100)
    gap = "46 bytes are missing here; agents keep only the newest output"
    assert reader.said == [b"one\n", gap, b"nine\n"]
    assert reader.pieces.offset == 55


def test_half_a_line_that_was_shown_ends_before_a_gap() -> None:
    reader = Reader()
    reader.add(b"$ ", 2, 2)
    reader.add(b"nine\n", 55, 55)
    gap = "48 bytes are missing here; agents keep only the newest output"
    assert reader.said == [b"$ ", b"\n", gap, b"nine\n"]


def test_file_that_was_cut_is_read_from_its_beginning() -> None:
    reader = Reader()
    reader.add(b"one\ntwo\n", 8, 8)
    reader.add(b"", 4, 4)
    assert reader.pieces.offset == 0
    reader.add(b"new\n", 4, 4)
    assert reader.said == [
        b"one\ntwo\n",
        "the file was truncated; reading from the start",
        b"new\n",
    ]


@pytest.mark.parametrize("end", [0, 4])
def test_answer_of_an_old_agent_has_no_gap(end: int) -> None:
    reader = Reader()
    reader.add(b"one\n", end, 4)
    assert (reader.said, reader.pieces.offset) == ([b"one\n"], 4)
    assert not reader.pieces.has_new_data(FileChunk(size_bytes=4, next=end))
