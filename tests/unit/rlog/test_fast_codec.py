"""Messages laid out by hand: the same bytes as the codec's, whoever reads them."""

from collections.abc import Callable

import pytest
from hypothesis import given
from hypothesis import strategies as st

from protocol.errors import Malformed
from rlog.codec import decode_raft_message, encode_raft_message
from rlog.fast_codec import decode_message, encode_message
from rlog.messages import Appended, AppendEntries, Entry, RaftMessage, SnapshotReceived, TimeoutNow

MOST = 2**64 - 1


@pytest.mark.parametrize(
    "message",
    [
        Appended(),
        Appended(1, 2, True, 4, 5, 6, 7),
        Appended(MOST, MOST, False, MOST, MOST, MOST, MOST),
        Appended(1, 2, True, 4, 5, 6, 7, 8),
        Appended(1, 2, False, 4, 5, 6, 7, 2**32 - 1),
        AppendEntries(1, 2, 3, 4, 5, (Entry(5, 1, b"command"),), 6, "0123456789abcdef", 7),
        AppendEntries(1, entries=(Entry(5, 1, b"12345678"),), cluster_id="1234567"),
        AppendEntries(1, entries=(Entry(5, 1, b"x"),), cluster_id="12345678"),
        AppendEntries(MOST, MOST, MOST, MOST, MOST, (Entry(MOST, MOST, b"x"),), MOST, "x", MOST),
        AppendEntries(1, 2, 3, 4, 5, (Entry(5, 1, b""),), 6, "x"),
        AppendEntries(1, 2, 3, 4, 5, (Entry(5, 1, b"x"),), 6, ""),
        AppendEntries(1, 2, 3, 4, 5, (Entry(5, 1, b"x"),), 6, "é"),
        AppendEntries(1, 2, 3, 4, 5, (Entry(5, 1, b"x"), Entry(6, 1, b"y")), 6, "x"),
        AppendEntries(1, 2, 3, 4, 5, (), 6, "x"),
        SnapshotReceived(1, 2, 3, 4, 5),
        TimeoutNow(1),
    ],
)
def test_either_codec_reads_what_the_other_one_writes(message: RaftMessage) -> None:
    assert encode_message(message) == encode_raft_message(message)
    assert decode_message(encode_raft_message(message)) == message
    assert decode_raft_message(encode_message(message)) == message


def test_acknowledgement_that_has_grown_is_still_understood() -> None:
    # a later version adds a field: one more word in the message, and in its own struct
    content = bytearray(encode_raft_message(Appended(1, 2, True, 4, 5, 6, 7)) + bytes(8))
    content[4] += 1
    content[28] += 1
    assert decode_message(bytes(content)) == Appended(1, 2, True, 4, 5, 6, 7)


def _judge(decode: Callable[[bytes], RaftMessage], content: bytes) -> RaftMessage | None:
    try:
        return decode(content)
    except Malformed:
        return None


@given(
    command=st.binary(min_size=1, max_size=20),
    cluster_id=st.text(min_size=1, max_size=10),
    place=st.integers(min_value=0),
    bits=st.integers(1, 255),
    is_cut=st.booleans(),
)
def test_damaged_entry_is_judged_as_by_the_codec(
    command: bytes, cluster_id: str, place: int, bits: int, is_cut: bool
) -> None:
    message = AppendEntries(1, 2, 3, 4, 5, (Entry(5, 1, command),), 6, cluster_id)
    content = bytearray(encode_message(message))
    content[place % len(content)] ^= bits
    damaged = bytes(content[:-8] if is_cut else content)
    assert _judge(decode_message, damaged) == _judge(decode_raft_message, damaged)
