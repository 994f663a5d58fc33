"""Flipped bits that a checksum tells."""

import random
import zlib

from rlog.storage.integrity.bit_flip import is_one_bit


def test_one_flipped_bit_is_told_from_the_rest_by_its_checksum() -> None:
    rng = random.Random(7)
    for size in (1, 30, 3000):
        content = bytearray(rng.randbytes(size))
        before = zlib.crc32(content)
        content[rng.randrange(size)] ^= 1 << rng.randrange(8)
        assert is_one_bit(before ^ zlib.crc32(content), size)
        content[rng.randrange(size)] ^= 3
        assert not is_one_bit(before ^ zlib.crc32(content), size)
