"""The two headers of an LMDB file, which carry no checksum, held against what they lead to.

LMDB writes them in turn and begins with the newer one. One that was damaged would make it go back
to the other, and so forget silently what was promised last. Each transaction of ours therefore
writes its number into a row, under a checksum: a header that leads to another one is damaged.
"""

import os
import struct
from collections.abc import Iterator
from typing import BinaryIO, NamedTuple

from protocol.errors import DamagedLog
from rlog.storage.rows import unpack_written

TRIES_MAX = 10  # while another process writes, the two may be read at two moments
# A power cut may leave the headers one transaction behind (see `Margins`) and the next one half
# written, over pages that only the older header leads to. That is by so many the newer one.
UNFINISHED = 3
DEPTH_MAX = 32  # of a tree; damaged pages may lead in a circle
# Of a header: its magic, roots of the free pages and of everything, last page, transaction.
_META = struct.Struct("<16x I 60x Q 40x Q Q Q")
_PAGE = struct.Struct("<10x H H 2x")  # flags, end of the list of places of nodes
_NODE = struct.Struct("<H H H H")  # low and high part of a number, flags, length of the key
_DATABASE = struct.Struct("<40x Q")  # its root
_NUMBER = struct.Struct("<Q")  # of the first page of a big value
_MAGIC = 0xBEEFC0DE
_BRANCH, _LEAF = 0x01, 0x02


class Roots(NamedTuple):
    """Where the trees of a transaction begin, and the last page that it knows."""

    free: int
    main: int
    last: int


def read_roots(content: bytes, page_bytes: int, transaction: int) -> Roots | None:
    """Return the roots of a transaction from the first two pages; None: it is not there."""
    for number in (0, 1):
        _, free, main, last, found = _META.unpack_from(content, number * page_bytes)
        if found == transaction:
            return Roots(free, main, last)
    return None


def find_value(content: BinaryIO, transaction: int, key: bytes) -> int:
    """Return the first page of a value that has pages of its own, as of a transaction.

    The caller sees to it that no later one writes over that. Raises: LookupError.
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
    except (struct.error, ValueError, OverflowError) as error:  # a tree with nothing in it
        raise LookupError(key) from error


def check_headers(path: str) -> str:
    """See that the headers are of the newest two transactions; return what is wrong."""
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
            return "it is cut short within its headers"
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
            return f"its header {number} is damaged: it is not of what it leads to"
    if abs(transactions[0] - transactions[1]) > 1:
        return "its headers are not of one transaction after the other"
    return ""


def _read_written(file: BinaryIO, page_bytes: int, root: int) -> int:
    """Return which transaction wrote what a header leads to; 0: it does not tell.

    What the older header leads to may be overwritten in part. Damage is for others to find.
    """
    try:
        database = _look_up(file, page_bytes, root, b"meta")
        row = _look_up(file, page_bytes, _DATABASE.unpack_from(database)[0], b"written")
        return unpack_written(row)
    except (LookupError, struct.error, ValueError, OverflowError, DamagedLog):
        return 0


def _look_up(file: BinaryIO, page_bytes: int, root: int, key: bytes) -> bytes:
    """Return what a tree holds under a key. Raises: LookupError, struct.error."""
    for _ in range(DEPTH_MAX):
        file.seek(root * page_bytes)
        page = file.read(page_bytes)
        flags, _ = _PAGE.unpack_from(page)
        nodes = list(_nodes(page))
        if flags & _LEAF:
            return {found: value for found, value, _ in nodes}[key]
        if not flags & _BRANCH or not nodes:
            break
        # The first key of a branch stands for all that come before the second.
        below = [number for found, _, number in nodes[1:] if found <= key]
        root = below[-1] if below else nodes[0][2]
    raise LookupError(key)


def _nodes(page: bytes) -> Iterator[tuple[bytes, bytes, int]]:
    """Yield the keys of a page with what a leaf holds there, and where a branch leads."""
    _, lower = _PAGE.unpack_from(page)
    for place in range(_PAGE.size, lower, 2):
        (at,) = struct.unpack_from("<H", page, place)
        low, high, flags, length = _NODE.unpack_from(page, at)
        begin = at + _NODE.size + length
        key = page[at + _NODE.size : begin]
        yield key, page[begin : begin + (low | high << 16)], low | high << 16 | flags << 32
