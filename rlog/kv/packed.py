"""Columnar encoding of many values as one byte string.

Only the writer and the final reader handle the individual values. Code in between copies the bytes
as a whole, so its cost does not depend on the number of values.
"""

from array import array
from collections.abc import Iterable, Sequence
from itertools import accumulate, pairwise

from rlog.kv.messages import Packed

LINE = "\n"  # A valid name never contains a newline.
SIZE_BYTES = 4
assert array("I").itemsize == SIZE_BYTES


def pack(strings: Sequence[bytes]) -> Packed:
    """Pack byte strings into one value."""
    return Packed(b"".join(strings), array("I", map(len, strings)).tobytes())


def unpack(packed: Packed) -> list[bytes]:
    """Return the byte strings of a value for which `is_consistent` holds."""
    contents = packed.contents
    if count(packed) == 1:
        return [contents]
    return [contents[begin:end] for begin, end in pairwise(_offsets(packed))]


def is_consistent(packed: Packed) -> bool:
    """Return whether the sizes add up to the contents. Check this for untrusted input."""
    return not len(packed.sizes) % SIZE_BYTES and sum(sizes_of(packed)) == len(packed.contents)


def sizes_of(packed: Packed) -> memoryview:
    """Return the size of each byte string."""
    return memoryview(packed.sizes).cast("I")


def count(packed: Packed) -> int:
    """Return the number of byte strings."""
    return len(packed.sizes) // SIZE_BYTES


def cut(packed: Packed, begin: int, end: int) -> Packed:
    """Return the byte strings with indexes from `begin` up to, but not including, `end`."""
    if begin == 0 and end == count(packed):
        return packed
    offsets = _offsets(packed)
    sizes = packed.sizes[begin * SIZE_BYTES : end * SIZE_BYTES]
    return Packed(packed.contents[offsets[begin] : offsets[end]], sizes)


def join(parts: Sequence[Packed]) -> Packed:
    """Concatenate packed values."""
    if len(parts) == 1:
        return parts[0]
    contents = b"".join([part.contents for part in parts])
    return Packed(contents, b"".join([part.sizes for part in parts]))


def pack_names(names: Iterable[str]) -> str:
    """Join names with newlines. A name that contains one is invalid and changes the count."""
    return LINE.join(names)


def unpack_names(lines: str) -> list[str]:
    """Split the result of `pack_names`."""
    return lines.split(LINE) if lines else []


def pack_numbers(numbers: Iterable[int]) -> bytes:
    """Pack unsigned 64-bit numbers into 8 bytes each."""
    return array("Q", numbers).tobytes()


def unpack_numbers(packed: bytes) -> memoryview:
    """Return a view of the numbers that `pack_numbers` packed."""
    return memoryview(packed).cast("Q")


def _offsets(packed: Packed) -> list[int]:
    """Return the offset of each byte string, followed by the total length."""
    return list(accumulate(sizes_of(packed), initial=0))
