"""One flipped bit, told by the checksum of what it is in, without trying each of them."""

import zlib

# What a byte adds to the CRC-32 of what it ends, and the byte by the highest byte of that.
_ADDED = [zlib.crc32(bytes([byte])) ^ zlib.crc32(b"\0") for byte in range(256)]
_BYTES = {added >> 24: byte for byte, added in enumerate(_ADDED)}
_OF_ONE_BIT = frozenset(_ADDED[1 << bit] for bit in range(8))


def is_one_bit(difference: int, size: int) -> bool:
    """Whether one flipped bit of the last `size` bytes makes this difference of two CRC-32.

    It depends on the place alone. So it is taken back by a byte at a time.
    """
    for _ in range(size):
        if difference in _OF_ONE_BIT:
            return True
        byte = _BYTES[difference >> 24]
        difference = (difference ^ _ADDED[byte]) << 8 & 0xFFFFFFFF | byte
    return False
