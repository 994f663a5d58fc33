"""Store snapshots of replicated objects as keys of their space.

A snapshot is written in chunks, `NAME/snapshot/POSITION/WRITER/INDEX`. A compare-and-swap of the
key `NAME/snapshot/head` then makes it the current one, so a crash never exposes half a snapshot.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from rlog.client import Refusal, StateClient
from rlog.client.keeper import HeldLease

CHUNK_BYTES = 128 << 10  # half of the largest value that a space accepts
FIRST_POSITION = 1


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The state of the objects before the journal record at `position`."""

    position: int = FIRST_POSITION
    content: bytes | None = None  # None: the objects' initial state


class SnapshotStore:
    """The snapshots of one journal. Several replicas may save at the same time."""

    def __init__(
        self, client: StateClient, name: str, writer: str, held: Sequence[HeldLease] = ()
    ) -> None:
        """A snapshot becomes the current one only while the leases in `held` are held."""
        self._client, self._held = client, held
        self._prefix = f"{name}/snapshot/"
        self._head = f"{self._prefix}head"
        self._writer = writer

    async def load(self) -> Snapshot:
        """Return the current snapshot."""
        items = (await self._client.read(self._prefix)).items
        if self._head not in items:
            return Snapshot()
        folder = items[self._head].value.decode()
        chunks = [items[key].value for key in sorted(items) if key.startswith(folder)]
        return Snapshot(self._position_of(folder), b"".join(chunks))

    async def find_head(self) -> tuple[int, int]:
        """Return the position of the current snapshot and the version of the head key."""
        head = (await self._client.fetch(self._head)).get(self._head)
        if head is None:
            return FIRST_POSITION, 0
        return self._position_of(head.value.decode()), head.version

    async def save(self, position: int, content: bytes, head_version: int) -> bool:
        """Make this the current snapshot. Return False if another replica saved one meanwhile."""
        folder = f"{self._prefix}{position}/{self._writer}/"
        try:
            for index, start in enumerate(range(0, len(content), CHUNK_BYTES)):
                chunk = content[start : start + CHUNK_BYTES]
                await self._client.store(f"{folder}{index:06}", chunk)
            await self._client.store(self._head, folder.encode(), head_version, self._held)
        except Refusal as refusal:
            for key in await self._client.names(folder):
                await self._client.expunge(key)
            if refusal.reason != "CONFLICT":
                raise
            return False
        # This also removes the chunks of replicas that crashed while they saved.
        for key in await self._client.names(self._prefix):
            is_other = key != self._head and not key.startswith(folder)
            if is_other and self._position_of(key) <= position:
                await self._client.expunge(key)
        return True

    def _position_of(self, key: str) -> int:
        return int(key.removeprefix(self._prefix).partition("/")[0])
