"""Entries by their layout: the same bytes as the codec's, whoever reads them."""

import pytest

from master.codec import decode_batch, encode_batch
from master.core.events import AgentUnreachable, Batch
from master.fast_codec import decode_entry, encode_entry
from protocol.errors import Malformed
from rlog.kv.messages import KeysStored, SpaceOpened
from rlog.kv.packed import pack

STORED = KeysStored("s", "token", "a\nb", pack([b"value", b""]))


@pytest.mark.parametrize(
    "batch",
    [
        Batch(),
        Batch(7, (STORED,)),
        Batch(2**63 - 1, (STORED,)),
        Batch(7, (KeysStored(),)),
        Batch(7, (STORED, STORED)),
        Batch(7, (SpaceOpened("s", "o"), STORED)),
        Batch(7, (AgentUnreachable("a1"),)),
    ],
)
def test_either_codec_reads_what_the_other_one_writes(batch: Batch) -> None:
    assert encode_entry(batch) == encode_batch(batch)
    assert decode_entry(encode_entry(batch)) == batch


def test_damaged_entry_is_understood_as_by_the_codec_or_by_neither() -> None:
    whole = encode_entry(Batch(7, (STORED,)))
    for place in range(8 * len(whole)):
        content = bytearray(whole)
        content[place // 8] ^= 1 << place % 8
        try:
            expected = decode_batch(bytes(content))
        except Malformed:
            with pytest.raises(Malformed):
                decode_entry(bytes(content))
        else:
            assert decode_entry(bytes(content)) == expected
