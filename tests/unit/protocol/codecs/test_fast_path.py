"""What schedulers keep, in envelopes: the same messages as the codec's, whoever opens them."""

import pytest

from protocol.codecs.fast_path import KEEP, KEPT
from protocol.codecs.framework import decode_framework_message, encode_framework_message
from protocol.messages.framework import Keep, Kept, Subscribe


@pytest.mark.parametrize("size", [0, 1, 7, 8, 300, 1 << 18])
def test_either_side_reads_what_the_other_one_writes(size: int) -> None:
    content = b"x" * size
    assert decode_framework_message(KEEP.close(content)) == Keep(content)
    assert decode_framework_message(KEPT.close(content)) == Kept(content)
    assert KEEP.open(KEEP.close(content)) == content
    theirs = KEEP.open(encode_framework_message(Keep(content)))
    assert theirs in (content, None)  # None: in several segments, for the codec


def test_other_messages_and_broken_ones_are_left_to_the_codec() -> None:
    message = KEEP.close(b"something")
    assert KEPT.open(message) is None
    assert KEEP.open(encode_framework_message(Subscribe())) is None
    for end in range(len(message)):
        assert KEEP.open(message[:end]) is None
    for position in range(len(message) - 16):  # a bit of what is before the content
        spoilt = bytearray(message)
        spoilt[position] ^= 1
        assert KEEP.open(bytes(spoilt)) in (None, b"something"[:8], b"something\0")
