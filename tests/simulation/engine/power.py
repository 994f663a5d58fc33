"""Simulates power loss in a store's file: synced data survives, and any part of the rest."""

from __future__ import annotations

import itertools
import os
import random
from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any
from unittest import mock

from rlog.storage.lmdb_store import Store
from rlog.storage.wal import LEGACY_AREA_OFFSET, PAGE_BYTES

SECTOR_BYTES = 512  # what a disk writes whole or not at all; file systems write pages of several


_boots = itertools.count()  # of all simulated machines, whose power may fail after each start


class Disk:
    """What lies below a store, whose file as others read it may be ahead.

    LMDB writes the pages of a transaction, syncs, then writes the header that leads to them. That
    waits for the next sync, which is another transaction's or the store's own.
    """

    def __init__(self, store: Store) -> None:
        """Watch a store that was just opened, and so is on disk as it is."""
        self._env: Any = store._env
        self._wal = store._wal
        self._wal._boot = next(_boots)
        self._path = Path(store._tables.path)
        self._synced = self._newest
        self._replaced: dict[int, bytes] = {}  # headers, by the transaction that did it
        store._env = self

    def __getattr__(self, name: str) -> Any:
        return getattr(self._env, name)

    def begin(self, **how: Any) -> Any:
        """Begin a transaction; remember which header it will replace."""
        txn = self._env.begin(**how)
        if how.get("write"):
            number = txn.id()
            self._replaced.pop(number - 2, None)
            place = number % 2 * PAGE_BYTES
            self._replaced[number] = os.pread(self._wal._file, LEGACY_AREA_OFFSET, place)
        return txn

    def sync(self, is_forced: bool) -> None:
        """Have the headers on the disk, too."""
        self._env.sync(is_forced)
        self._synced = self._newest

    def read(self) -> bytes:
        """Return what is surely there."""
        content = self._path.read_bytes()
        return content if self._synced == self._newest else self._without_header(content)

    def cut(self, rng: random.Random, write: Callable[[], None] | None = None) -> bytes:
        """Return what a power cut leaves, at rest or amid a write, which is done for that."""
        before = self.read()
        if write is None:
            return rng.choice((before, self._path.read_bytes()))
        known = self._synced
        write()
        after = self._path.read_bytes()
        synced = after if self._newest == known else self._without_header(after)
        return rng.choice((tear(before, synced, rng), tear(before, synced, rng), synced, after))

    @property
    def _newest(self) -> int:
        transaction: int = self._env.info()["last_txnid"]
        return transaction

    def _without_header(self, content: bytes) -> bytes:
        """Return a file as it was before the header of its newest transaction was written."""
        header = self._replaced.get(self._newest)
        if header is None:
            return content
        place = self._newest % 2 * PAGE_BYTES
        return content[:place] + header + content[place + len(header) :]


def put_disks() -> AbstractContextManager[object]:
    """Let each store that is opened within have a disk below."""
    open_files = Store._open

    def open_on_disk(self: Store, map_bytes: int) -> None:
        open_files(self, map_bytes)
        Disk(self)

    return mock.patch.object(Store, "_open", open_on_disk)


def tear(old: bytes, new: bytes, rng: random.Random) -> bytes:
    """Return a file of which some sectors or pages reached the disk, in any order.

    Where it grew there is nothing, or it did not even do that.
    """
    size, share = rng.choice((SECTOR_BYTES, PAGE_BYTES)), rng.random()
    torn = bytearray(new)
    for place in range(0, len(new), size):
        end = place + size
        if new[place:end] != old[place:end] and rng.random() < share:
            torn[place:end] = old[place:end].ljust(len(new[place:end]), b"\0")
    return bytes(torn[: rng.choice((len(old), len(new)))])
