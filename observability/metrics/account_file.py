"""Stores the accounts' counters, so that they continue after a restart of the master.

The file is saved before each page is sent, so a restored counter is never below a scraped value.
That does not hold after a power loss, so the counters restart at 0 when the host reboots.
"""

from __future__ import annotations

from pathlib import Path

import msgspec

from observability.metrics.accounts import COUNTED, WAIT_BUCKETS_S, Accounts, Durations, Integral
from observability.metrics.tables import Labels
from protocol.support.cache_file import CacheFile

BOOT_ID = Path("/proc/sys/kernel/random/boot_id")


class _Counters(msgspec.Struct, array_like=True, gc=False):
    labels: Labels
    counts: list[int]
    allocated: dict[str, int]
    waits: Durations | None
    starts: Durations | None


class _Content(msgspec.Struct):
    validity: str  # The boot and the layout for which the counters are valid.
    tables: list[list[_Counters]]


class AccountFile:
    """Restores the counters when it is created, and saves them on request."""

    def __init__(self, path: Path, accounts: Accounts) -> None:
        self._file = CacheFile(path)
        self._accounts = accounts
        self._validity = f"{CacheFile(BOOT_ID).read().decode()} {COUNTED} {WAIT_BUCKETS_S}"
        self._saved = self._file.read()
        self._restore()

    async def save(self) -> None:
        """Save the counters if they have changed, without blocking the event loop."""
        content = self._encode()
        if content != self._saved:
            await self._file.save(content)
            self._saved = content

    def write(self) -> None:
        """Save the counters now."""
        self._saved = self._encode()
        self._file.write(self._saved)

    def _restore(self) -> None:
        try:
            content = msgspec.json.decode(self._saved, type=_Content)
        except (msgspec.DecodeError, UnicodeDecodeError):
            return
        if content.validity != self._validity:
            return
        for table, rows in zip(self._accounts.tables, content.tables, strict=False):
            for row in rows:
                account = table.acquire(row.labels)
                account.counts, account.waits, account.starts = row.counts, row.waits, row.starts
                account.allocated = {
                    name: Integral(0, -sum_) for name, sum_ in row.allocated.items()
                }
                table.release(account)

    def _encode(self) -> bytes:
        now_ns = self._accounts.clock_ns()
        tables = [
            [
                _Counters(
                    each.labels,
                    each.counts,
                    {name: integral.value(now_ns) for name, integral in each.allocated.items()},
                    each.waits,
                    each.starts,
                )
                for each in table.accounts.values()
            ]
            for table in self._accounts.tables
        ]
        return msgspec.json.encode(_Content(self._validity, tables))
