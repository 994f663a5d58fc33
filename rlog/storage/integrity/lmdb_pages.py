"""Every page of an LMDB file accounted for: a tree holds it, or it is free, and never both.

LMDB writes over what its list of free pages names, and nothing protects that list: one flipped bit
in it, and what was promised is overwritten some time later.
"""

import mmap
import os
import struct
from collections.abc import Iterator

from rlog.storage.integrity.lmdb_meta import read_roots

DEPTH_MAX = 32  # of a tree; damaged pages may lead in a circle
HEADER_BYTES = 16
_PAGE = struct.Struct("<Q 2x H H H")  # its own number, flags, end of the places of nodes, begin
_OVERFLOW = struct.Struct("<12x I")  # how many pages belong to a big value
_NODE = struct.Struct("<H H H H")  # low and high part of a number, flags, length of the key
_DATABASE = struct.Struct("<40x Q")  # its root
_NUMBER = struct.Struct("<Q")
_BRANCH, _LEAF, _BIG = 0x01, 0x02, 0x04  # kinds of pages
_IS_BIG, _IS_DATABASE = 0x01, 0x02  # kinds of values
NOWHERE = (1 << 64) - 1  # the root of an empty tree


def check_pages(path: str, transaction: int) -> str:
    """See that no page of the file as of a transaction is used twice; return what is wrong.

    The caller holds that transaction open, or the file alone. One that is over is not judged.
    """
    page_bytes = os.sysconf("SC_PAGE_SIZE")
    with open(path, "rb") as file:
        roots = read_roots(file.read(2 * page_bytes), page_bytes, transaction)
        if roots is None:
            return ""
        with mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as content:
            census = _Census(content, page_bytes, roots.last)
            try:
                census.count_tree(roots.main)
                census.count_free(roots.free)
            except (_DamageError, struct.error, IndexError) as error:
                return f"its pages are damaged: {error}"
    return ""


class _DamageError(Exception):
    """A page that cannot be what it is used for."""


class _Census:
    """Walks through trees and notes each page that it meets."""

    def __init__(self, content: mmap.mmap, page_bytes: int, last: int) -> None:
        self._content, self._page_bytes = content, page_bytes
        self._is_counted = bytearray(last + 1)

    def count_tree(self, root: int) -> None:
        """Count the pages of a tree, and of the trees in it."""
        for place, _, flags in self._leaves(root):
            if flags & _IS_DATABASE:
                self.count_tree(_DATABASE.unpack_from(self._content, place)[0])

    def count_free(self, root: int) -> None:
        """Count the pages of the list of free pages, and those that it names."""
        for place, size, _ in self._leaves(root):
            (count,) = _NUMBER.unpack_from(self._content, place)
            if size != 8 * (count + 1):
                raise _DamageError(f"a list of {count} free pages takes {size} bytes")
            for number in struct.unpack_from(f"<{count}Q", self._content, place + 8):
                self._count(number, 1)

    def _leaves(self, root: int) -> Iterator[tuple[int, int, int]]:
        """Yield where the values of a tree begin, how long they are, and of which kind."""
        waiting = [] if root == NOWHERE else [(root, 1)]
        while waiting:
            number, depth = waiting.pop()
            self._count(number, 1)
            begin = number * self._page_bytes
            named, flags, lower, upper = _PAGE.unpack_from(self._content, begin)
            is_sound = HEADER_BYTES <= lower <= upper <= self._page_bytes and depth <= DEPTH_MAX
            if named != number or flags & (_BRANCH | _LEAF) not in (_BRANCH, _LEAF) or not is_sound:
                raise _DamageError(f"page {number} is no part of a tree")
            places = struct.unpack_from(
                f"<{(lower - HEADER_BYTES) // 2}H", self._content, begin + HEADER_BYTES
            )
            if upper != min(places, default=self._page_bytes):  # what lies before is not copied
                raise _DamageError(f"page {number} is wrong about where its content begins")
            for place in places:
                low, high, kind, length = _NODE.unpack_from(self._content, begin + place)
                if flags & _BRANCH:
                    waiting.append((low | high << 16 | kind << 32, depth + 1))
                    continue
                value = begin + place + _NODE.size + length
                if kind & _IS_BIG:
                    value = self._count_big(_NUMBER.unpack_from(self._content, value)[0])
                yield value, low | high << 16, kind

    def _count_big(self, number: int) -> int:
        """Count the pages of a big value; return where it begins."""
        begin = number * self._page_bytes
        named, flags, _, _ = _PAGE.unpack_from(self._content, begin)
        if named != number or not flags & _BIG:
            raise _DamageError(f"page {number} holds no big value")
        self._count(number, _OVERFLOW.unpack_from(self._content, begin)[0])
        return begin + HEADER_BYTES

    def _count(self, number: int, pages: int) -> None:
        """Note pages as used. Raises: _DamageError when they were, or are not there."""
        if number < 2 or not pages or number + pages > len(self._is_counted):
            raise _DamageError(f"{pages} pages from {number} on, of {len(self._is_counted)}")
        if any(self._is_counted[number : number + pages]):
            raise _DamageError(f"page {number} is used twice")
        self._is_counted[number : number + pages] = b"\1" * pages
