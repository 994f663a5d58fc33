"""Recognize a single flipped bit from a CRC-32 mismatch, without trying every bit."""

import zlib

# The CRC-32 table, and its inverse keyed by the top byte of each value.
_ADDED = [zlib.crc32(bytes([byte])) ^ zlib.crc32(b"\0") for byte in range(256)]
_BYTES = {added >> 24: byte for byte, added in enumerate(_ADDED)}
_OF_ONE_BIT = frozenset(_ADDED[1 << bit] for bit in range(8))


def is_one_bit(difference: int, size: int) -> bool:
    """Whether one flipped bit in the last `size` bytes explains the XOR of two CRC-32 values.

    The XOR depends only on the bit's position, so the CRC is run backwards one byte at a time.
    """
    for _ in range(size):
        if difference in _OF_ONE_BIT:
            return True
        byte = _BYTES[difference >> 24]
        difference = (difference ^ _ADDED[byte]) << 8 & 0xFFFFFFFF | byte
    return False
