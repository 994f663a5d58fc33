"""Many values in one piece: packed by who writes them, unpacked by who reads them.

What lies between handles a thousand of them at the cost of their bytes.
"""

from array import array
from collections.abc import Iterable, Sequence
from itertools import accumulate, pairwise

from rlog.kv.messages import Packed

LINE = "\n"  # no name of ours holds one
SIZE_BYTES = 4
assert array("I").itemsize == SIZE_BYTES


def pack(strings: Sequence[bytes]) -> Packed:
    """Return byte strings as one piece."""
    return Packed(b"".join(strings), array("I", map(len, strings)).tobytes())


def unpack(packed: Packed) -> list[bytes]:
    """Return the byte strings of what `is_whole`."""
    contents = packed.contents
    if count(packed) == 1:
        return [contents]
    return [contents[begin:end] for begin, end in pairwise(_places(packed))]


def is_whole(packed: Packed) -> bool:
    """Whether the sizes make up the contents, for which only their writer has vouched."""
    return not len(packed.sizes) % SIZE_BYTES and sum(sizes_of(packed)) == len(packed.contents)


def sizes_of(packed: Packed) -> memoryview:
    """Return how many bytes each string has."""
    return memoryview(packed.sizes).cast("I")


def count(packed: Packed) -> int:
    """Return how many byte strings there are."""
    return len(packed.sizes) // SIZE_BYTES


def cut(packed: Packed, begin: int, end: int) -> Packed:
    """Return the strings from one on up to before another, both counted from 0."""
    if begin == 0 and end == count(packed):
        return packed
    places = _places(packed)
    sizes = packed.sizes[begin * SIZE_BYTES : end * SIZE_BYTES]
    return Packed(packed.contents[places[begin] : places[end]], sizes)


def join(parts: Sequence[Packed]) -> Packed:
    """Return the strings of all parts in one piece."""
    if len(parts) == 1:
        return parts[0]
    contents = b"".join([part.contents for part in parts])
    return Packed(contents, b"".join([part.sizes for part in parts]))


def pack_names(names: Iterable[str]) -> str:
    """Return names as lines; one that is more than a line is no name, and makes another count."""
    return LINE.join(names)


def unpack_names(lines: str) -> list[str]:
    """Return the names."""
    return lines.split(LINE) if lines else []


def pack_numbers(numbers: Iterable[int]) -> bytes:
    """Return numbers below 2**64 as 8 bytes each."""
    return array("Q", numbers).tobytes()


def unpack_numbers(packed: bytes) -> memoryview:
    """Return the numbers."""
    return memoryview(packed).cast("Q")


def _places(packed: Packed) -> list[int]:
    """Return where each string begins, and where the last one ends."""
    return list(accumulate(sizes_of(packed), initial=0))
