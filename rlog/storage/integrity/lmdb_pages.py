"""Verify that no page of an LMDB file is used twice, or is both in use and free.

LMDB overwrites the pages on its free list, and that list has no checksum. One flipped bit in it
would destroy acknowledged data at some later time.
"""

import mmap
import os
import struct
from collections.abc import Iterator

from rlog.storage.integrity.lmdb_meta import read_roots

DEPTH_MAX = 32  # The maximum tree depth. Damaged pages can form a cycle.
HEADER_BYTES = 16
# Page number, flags, end of the node offset array, start of the nodes.
_PAGE = struct.Struct("<Q 2x H H H")
_OVERFLOW = struct.Struct("<12x I")  # The number of pages of a large value.
# Low and high half of the size or page number, flags, key length.
_NODE = struct.Struct("<H H H H")
_DATABASE = struct.Struct("<40x Q")  # The root page of a named database.
_NUMBER = struct.Struct("<Q")
_BRANCH, _LEAF, _BIG = 0x01, 0x02, 0x04  # Page flags.
_IS_BIG, _IS_DATABASE = 0x01, 0x02  # Node flags.
NO_PAGE = (1 << 64) - 1  # The root of an empty tree.


def check_pages(path: str, transaction: int) -> str:
    """Verify the pages of a file as of a transaction. Return the error, or "".

    The caller must hold the transaction open or have exclusive use of the file. A transaction that
    is no longer in either header is not checked.
    """
    page_bytes = os.sysconf("SC_PAGE_SIZE")
    with open(path, "rb") as file:
        roots = read_roots(file.read(2 * page_bytes), page_bytes, transaction)
        if roots is None:
            return ""
        with mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as content:
            census = _PageCounter(content, page_bytes, roots.last)
            try:
                census.count_tree(roots.main)
                census.count_free(roots.free)
            except (_DamageError, struct.error, IndexError) as error:
                return f"its pages are damaged: {error}"
    return ""


class _DamageError(Exception):
    """A page is inconsistent with its use."""


class _PageCounter:
    """Walks B-trees and marks each page that it visits."""

    def __init__(self, content: mmap.mmap, page_bytes: int, last: int) -> None:
        self._content, self._page_bytes = content, page_bytes
        self._is_counted = bytearray(last + 1)

    def count_tree(self, root: int) -> None:
        """Mark the pages of a tree and of its named databases."""
        for offset, _, flags in self._leaves(root):
            if flags & _IS_DATABASE:
                self.count_tree(_DATABASE.unpack_from(self._content, offset)[0])

    def count_free(self, root: int) -> None:
        """Mark the pages of the free list, and the pages listed in it."""
        for offset, size, _ in self._leaves(root):
            (count,) = _NUMBER.unpack_from(self._content, offset)
            if size != 8 * (count + 1):
                raise _DamageError(f"a list of {count} free pages takes {size} bytes")
            for number in struct.unpack_from(f"<{count}Q", self._content, offset + 8):
                self._count(number, 1)

    def _leaves(self, root: int) -> Iterator[tuple[int, int, int]]:
        """Yield the offset, size and flags of each value in a tree."""
        waiting = [] if root == NO_PAGE else [(root, 1)]
        while waiting:
            number, depth = waiting.pop()
            self._count(number, 1)
            begin = number * self._page_bytes
            named, flags, lower, upper = _PAGE.unpack_from(self._content, begin)
            is_sound = HEADER_BYTES <= lower <= upper <= self._page_bytes and depth <= DEPTH_MAX
            if named != number or flags & (_BRANCH | _LEAF) not in (_BRANCH, _LEAF) or not is_sound:
                raise _DamageError(f"page {number} is not a valid tree page")
            offsets = struct.unpack_from(
                f"<{(lower - HEADER_BYTES) // 2}H", self._content, begin + HEADER_BYTES
            )
            # LMDB does not copy the bytes before `upper`.
            if upper != min(offsets, default=self._page_bytes):
                raise _DamageError(f"page {number} has a wrong content offset")
            for offset in offsets:
                low, high, kind, length = _NODE.unpack_from(self._content, begin + offset)
                if flags & _BRANCH:
                    waiting.append((low | high << 16 | kind << 32, depth + 1))
                    continue
                value = begin + offset + _NODE.size + length
                if kind & _IS_BIG:
                    value = self._count_big(_NUMBER.unpack_from(self._content, value)[0])
                yield value, low | high << 16, kind

    def _count_big(self, number: int) -> int:
        """Mark the overflow pages of a large value, and return the value's offset."""
        begin = number * self._page_bytes
        named, flags, _, _ = _PAGE.unpack_from(self._content, begin)
        if named != number or not flags & _BIG:
            raise _DamageError(f"page {number} is not an overflow page")
        self._count(number, _OVERFLOW.unpack_from(self._content, begin)[0])
        return begin + HEADER_BYTES

    def _count(self, number: int, pages: int) -> None:
        """Mark pages as used. Raises: _DamageError if they are already used or out of range."""
        if number < 2 or not pages or number + pages > len(self._is_counted):
            raise _DamageError(
                f"invalid range of {pages} pages at page {number} of {len(self._is_counted)}"
            )
        if any(self._is_counted[number : number + pages]):
            raise _DamageError(f"page {number} is used twice")
        self._is_counted[number : number + pages] = b"\1" * pages
