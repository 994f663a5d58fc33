"""Verify the two header (meta) pages of an LMDB file, which have no checksum.

LMDB writes the headers alternately and opens the newer one. If that header is damaged, LMDB may
fall back to the older one and silently lose acknowledged data. Each transaction therefore stores
its id in a checksummed row. A header that points to a different id is damaged.
"""

import os
import struct
from collections.abc import Iterator
from typing import BinaryIO, NamedTuple

from protocol.errors import DamagedLog
from rlog.storage.rows import unpack_written

TRIES_MAX = 10  # A concurrent writer can make one read of the two headers inconsistent.
# A power cut can leave the headers one transaction behind (see `rlog.storage.wal`) and the next
# transaction half written over pages of the older header. The id found there exceeds that header's
# id by this amount.
UNFINISHED = 3
DEPTH_MAX = 32  # The maximum tree depth. Damaged pages can form a cycle.
# A header: magic number, root of the free list, main root, last page and transaction id.
_META = struct.Struct("<16x I 60x Q 40x Q Q Q")
_PAGE = struct.Struct("<10x H H 2x")  # Flags and the end of the node offset array.
# Low and high half of the size or page number, flags, key length.
_NODE = struct.Struct("<H H H H")
_DATABASE = struct.Struct("<40x Q")  # The root page of a named database.
_NUMBER = struct.Struct("<Q")  # The first overflow page of a large value.
_MAGIC = 0xBEEFC0DE
_BRANCH, _LEAF = 0x01, 0x02


class Roots(NamedTuple):
    """The root pages of a transaction's two trees, and its last page."""

    free: int
    main: int
    last: int


def read_roots(content: bytes, page_bytes: int, transaction: int) -> Roots | None:
    """Return a transaction's roots from the two header pages, or None if neither has its id."""
    for number in (0, 1):
        _, free, main, last, found = _META.unpack_from(content, number * page_bytes)
        if found == transaction:
            return Roots(free, main, last)
    return None


def find_value(content: BinaryIO, transaction: int, key: bytes) -> int:
    """Return the first overflow page of a large `meta` value, as of a transaction.

    The caller must keep later transactions from overwriting that transaction's pages.

    Raises: LookupError.
    """
    page_bytes = os.sysconf("SC_PAGE_SIZE")
    content.seek(0)
    roots = read_roots(content.read(2 * page_bytes), page_bytes, transaction)
    if roots is None:
        raise LookupError(transaction)
    try:
        database = _look_up(content, page_bytes, roots.main, b"meta")
        row = _look_up(content, page_bytes, _DATABASE.unpack_from(database)[0], key)
        return int(_NUMBER.unpack_from(row)[0])
    except (struct.error, ValueError, OverflowError) as error:  # The tree is empty.
        raise LookupError(key) from error


def check_headers(path: str) -> str:
    """Verify that the headers belong to the last two transactions. Return the error, or ""."""
    found = ""
    for _ in range(TRIES_MAX):
        found = _find(path)
        if not found:
            break
    return found


def _find(path: str) -> str:
    page_bytes = os.sysconf("SC_PAGE_SIZE")
    transactions, written = [], []
    with open(path, "rb") as file:
        content = file.read(2 * page_bytes)
        if len(content) < 2 * page_bytes:
            return "the file is truncated within its headers"
        for number in (0, 1):
            magic, _, root, _, transaction = _META.unpack_from(content, number * page_bytes)
            if magic != _MAGIC or (transaction and transaction % 2 != number):
                return f"its header {number} is damaged"
            transactions.append(transaction)
            written.append(_read_written(file, page_bytes, root))
    for number, transaction in enumerate(transactions):
        allowed = {0, transaction}
        if transaction < max(transactions):
            allowed.add(transaction + UNFINISHED)
        if written[number] not in allowed:
            return f"its header {number} is damaged: it points to another transaction"
    if abs(transactions[0] - transactions[1]) > 1:
        return "its headers do not belong to consecutive transactions"
    return ""


def _read_written(file: BinaryIO, page_bytes: int, root: int) -> int:
    """Return the transaction id stored under a header's root, or 0 if it cannot be read.

    The older header's pages may be partly overwritten. Other checks detect damage in the tree.
    """
    try:
        database = _look_up(file, page_bytes, root, b"meta")
        row = _look_up(file, page_bytes, _DATABASE.unpack_from(database)[0], b"written")
        return unpack_written(row)
    except (LookupError, struct.error, ValueError, OverflowError, DamagedLog):
        return 0


def _look_up(file: BinaryIO, page_bytes: int, root: int, key: bytes) -> bytes:
    """Return the value of a key in a B-tree. Raises: LookupError, struct.error."""
    for _ in range(DEPTH_MAX):
        file.seek(root * page_bytes)
        page = file.read(page_bytes)
        flags, _ = _PAGE.unpack_from(page)
        nodes = list(_nodes(page))
        if flags & _LEAF:
            return {found: value for found, value, _ in nodes}[key]
        if not flags & _BRANCH or not nodes:
            break
        # The first node of a branch page covers all keys below the second node's key.
        below = [number for found, _, number in nodes[1:] if found <= key]
        root = below[-1] if below else nodes[0][2]
    raise LookupError(key)


def _nodes(page: bytes) -> Iterator[tuple[bytes, bytes, int]]:
    """Yield each node of a page as its key, its value (leaf) and its child page (branch)."""
    _, lower = _PAGE.unpack_from(page)
    for offset in range(_PAGE.size, lower, 2):
        (at,) = struct.unpack_from("<H", page, offset)
        low, high, flags, length = _NODE.unpack_from(page, at)
        begin = at + _NODE.size + length
        key = page[at + _NODE.size : begin]
        yield key, page[begin : begin + (low | high << 16)], low | high << 16 | flags << 32
