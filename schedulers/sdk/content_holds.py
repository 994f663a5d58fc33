"""Keep the uploaded content that a scheduler's stored rows name from being deleted.

Any row whose encoding contains a digest holds that content, so a scheduler needs no code of its own
as long as it stores definitions uncompressed. A hold is written before the commit that needs it,
and is released some time after the last such row is gone.
"""

import asyncio
import contextlib
import re
from collections import Counter
from collections.abc import Iterable, Sequence
from itertools import islice

from protocol.errors import Unavailable
from protocol.model.stored_content import FINGERPRINT_BYTES, HOLD_KEYS, hold_key_of
from protocol.support.library_logging import log
from rlog.client import Change, StateClient
from rlog.client.keeper import HeldLease
from schedulers.sdk.pages import Rows

RELEASE_S = 60.0
ROWS_PER_ITERATION = 10_000  # of the event loop while loading, so that the lease is still renewed
# They fill the largest value of a space, and are twice the number of uploads that a cluster stores.
HOLDS_PER_KEY_MAX = (256 << 10) // FINGERPRINT_BYTES
# A digest after an @ belongs to an image.
_DIGEST = re.compile(rb"sha256:(?<!@sha256:)([0-9a-f]{%d})" % (2 * FINGERPRINT_BYTES))


class ContentHolds:
    """The holds of one term. `held` fences their writes."""

    def __init__(self, client: StateClient, held: Sequence[HeldLease]) -> None:
        self._client, self._held = client, held
        self._counts: dict[str, Counter[bytes]] = {key: Counter() for key in HOLD_KEYS}
        self._outdated: set[str] = set()  # Keys that list content which no row names any more.
        self._lock = asyncio.Lock()

    async def load(self, rows: Rows) -> None:
        """Count the digests in the stored rows. Earlier leaders have written their holds."""
        for table in rows.values():
            for count, value in enumerate(table.values(), 1):
                self._count(value)
                if not count % ROWS_PER_ITERATION:
                    await asyncio.sleep(0)

    async def add(self, values: Iterable[bytes]) -> None:
        """Hold the content of rows that are about to be committed. Raises: Refusal, TimedOut."""
        for key in sorted({key for value in values for key in self._count(value)}):
            await self._write(key)

    def remove(self, values: Iterable[bytes]) -> None:
        """Note that these rows have been replaced or deleted."""
        for value in values:
            for fingerprint in _find_fingerprints(value):
                key = hold_key_of(fingerprint)
                self._counts[key][fingerprint] -= 1
                if not self._counts[key][fingerprint]:
                    del self._counts[key][fingerprint]
                    self._outdated.add(key)

    async def run(self) -> None:
        """Release holds, also an earlier leader's, until cancelled. Raises: Refusal, TimedOut."""
        is_compared = False
        while True:
            await asyncio.sleep(RELEASE_S)
            with contextlib.suppress(Unavailable):
                if not is_compared:
                    items = await self._client.fetch(*HOLD_KEYS)
                    stored = {key: item.value for key, item in items.items()}
                    self._outdated |= {k for k in HOLD_KEYS if stored.get(k, b"") != self._value(k)}
                    is_compared = True
            for key in sorted(self._outdated):
                await self._write(key)

    def _count(self, value: bytes) -> list[str]:
        """Count a row's digests, and return the keys that gain a hold."""
        keys = []
        for fingerprint in _find_fingerprints(value):
            key = hold_key_of(fingerprint)
            self._counts[key][fingerprint] += 1
            if self._counts[key][fingerprint] == 1:
                keys.append(key)
        return keys

    def _value(self, key: str) -> bytes:
        if len(self._counts[key]) > HOLDS_PER_KEY_MAX:
            log.warning("too many digests in stored definitions; the newest are not held", key=key)
        return b"".join(sorted(islice(self._counts[key], HOLDS_PER_KEY_MAX)))

    async def _write(self, key: str) -> None:
        """Write one key. A failure must end the term: a late write could undo a newer one."""
        async with self._lock:
            self._outdated.discard(key)
            value = self._value(key)
            await self._client.transact([Change(key, value, not value)], held=self._held)


def _find_fingerprints(value: bytes) -> list[bytes]:
    return [bytes.fromhex(each.decode()) for each in _DIGEST.findall(value)]
