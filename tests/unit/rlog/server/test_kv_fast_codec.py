"""What is stored together by its layout: the same bytes as the codec's, whoever reads them."""

import pytest

from protocol.errors import Malformed
from rlog.kv.codec import decode_space_request, encode_space_answer, encode_space_request
from rlog.kv.messages import (
    Appended,
    Fetch,
    Packed,
    SpaceAnswer,
    SpaceRefused,
    SpaceRequest,
    Store,
    Transacted,
)
from rlog.kv.packed import pack
from rlog.server.kv_fast_codec import decode_answer, decode_request, encode_answer, encode_request

MOST = 2**64 - 1
SMALL = Store(3, "s", "0123456789", "key\nkäy", pack([b"value", b""]))


@pytest.mark.parametrize(
    "request_",
    [
        Store(),
        SMALL,
        Store(MOST, "seven77", "eight888", "k" * 15, pack([b"v" * 256])),
        Store(1, "s", "t", "empty", pack([b""])),
        Store(1, "s", "", "k", pack([b"v"])),
        Store(1, "", "t", "k", pack([b"v"])),
        Store(1, "s", "t", "k", Packed(b"v", b"")),
        Fetch(1, "s", "k"),
    ],
)
def test_either_codec_reads_the_requests_that_the_other_one_writes(request_: SpaceRequest) -> None:
    assert encode_request(request_) == encode_space_request(request_)
    assert decode_request(encode_request(request_)) == request_


def test_request_that_the_codec_lays_out_in_several_parts_is_understood() -> None:
    big = Store(1, "s", "t", "k\nl", pack([b"v" * 5000, b"w" * 70_000]))
    assert decode_request(encode_space_request(big)) == big
    assert decode_space_request(encode_request(big)) == big
    assert decode_request(encode_request(big)) == big


@pytest.mark.parametrize(
    "answer", [Transacted(), Transacted(1, MOST), Appended(1, 2), SpaceRefused(1, "HELD", "so")]
)
def test_either_codec_reads_the_answers_that_the_other_one_writes(answer: SpaceAnswer) -> None:
    assert encode_answer(answer) == encode_space_answer(answer)
    assert decode_answer(encode_answer(answer)) == answer


def test_damaged_request_is_understood_as_by_the_codec_or_by_neither() -> None:
    whole = encode_request(SMALL)
    damaged = [whole[:end] for end in range(len(whole))] + [whole + bytes(8)]
    for place in range(8 * len(whole)):
        flipped = bytearray(whole)
        flipped[place // 8] ^= 1 << place % 8
        damaged.append(bytes(flipped))
    for content in damaged:
        try:
            expected = decode_space_request(content)
        except Malformed:
            with pytest.raises(Malformed):
                decode_request(content)
        else:
            assert decode_request(content) == expected


def test_answer_that_has_grown_is_still_understood() -> None:
    # a later version adds a field: one more word in the message, and in its own struct
    content = bytearray(encode_answer(Transacted(1, 2)) + bytes(8))
    content[4] += 1
    content[28] += 1
    assert decode_answer(bytes(content)) == Transacted(1, 2)
