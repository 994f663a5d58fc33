"""Count the bytes that a scheduler stores for each role, and refuse growth past the limits."""

from collections import Counter
from collections.abc import Mapping

import msgspec

from protocol.errors import QuorateError

CAPACITY_BYTES = 5 << 20


class StoreFullError(QuorateError):
    """The store has no room for a change, which was therefore not made."""


class UnstorableError(TypeError):
    """A value cannot be encoded, or the next leader could not read it back."""


def stored_size(value: object) -> int:
    """Return the bytes that a value takes in a table. Raises: UnstorableError."""
    try:
        return len(msgspec.msgpack.encode(value))
    except (msgspec.MsgspecError, TypeError, ValueError, OverflowError) as error:
        raise UnstorableError(f"the value cannot be stored: {error}") from None


class Room:
    """The size of each row, and the totals by role. The role "" is the scheduler's own."""

    def __init__(self) -> None:
        self.capacity_bytes = CAPACITY_BYTES
        self.by_role: Counter[str] = Counter()
        self._rows: dict[tuple[str, str], tuple[str, int]] = {}

    def charge(self, table: str, key: str, role: str, size_bytes: int) -> None:
        """Record the role and the size of a row. A size of 0 forgets the row."""
        old_role, old_bytes = self._rows.pop((table, key), ("", 0))
        self.by_role[old_role] -= old_bytes
        if size_bytes:
            self._rows[table, key] = role, size_bytes
            self.by_role[role] += size_bytes

    def free_bytes(self, role: str) -> int:
        """Return the bytes that a role may add. It is negative if the role is over its limit."""
        return self.capacity_bytes - self.by_role.total()

    def require(self, added_bytes: Mapping[str, int]) -> None:
        """Raises: StoreFullError unless each role may add these bytes. Shrinking always works."""
        for role, added in added_bytes.items():
            if added > max(0, self.free_bytes(role)):
                raise StoreFullError(
                    f"the scheduler's storage is full for the role {role}; "
                    "remove workloads that are not needed"
                )
