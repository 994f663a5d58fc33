"""Count the bytes that a scheduler stores for each role, and refuse growth past the limits."""

from collections import Counter
from collections.abc import Mapping

import msgspec

from protocol.errors import QuorateError
from rlog.kv.messages import SpaceQuotas

CAPACITY_BYTES = 1 << 30  # The most that any setting allows, because each takeover loads it all.
OLD_MASTERS_BYTES = 6 << 20  # Masters of release 0.2.0 report no limits, and allow 16 MiB a space.
# A role may use this share of what the other roles leave, so some room always remains for the next
# role. The same share divides a principal's quota among its schedulers.
SHARE = 3 / 4
FULL_SHARE = 0.95  # It is above the 15/16 that two roles can reach together.
CEILING_SHARE = 2 / 3  # of all that the masters accept; the journal and snapshots need the rest
# A full store still accepts some small changes, such as marking a job as cancelled.
SMALL_CHANGE_BYTES, SMALL_CHANGES_BYTES = 1 << 10, 4 << 20
INSTANCE_BYTES = 1 << 10  # An estimate for one instance with its launch and its last result.
ENCODING_ERRORS = (msgspec.MsgspecError, TypeError, ValueError, OverflowError, RecursionError)

RowId = tuple[str, str]  # The table and the key.


class StoreFullError(QuorateError):
    """The store has no room for a change, which was therefore not made."""


class UnstorableError(TypeError):
    """A value cannot be encoded, or the next leader could not read it back."""


def stored_size(value: object) -> int:
    """Return the bytes that a value takes in a table. Raises: UnstorableError."""
    try:
        return len(msgspec.msgpack.encode(value))
    except ENCODING_ERRORS as error:
        raise UnstorableError(f"the value cannot be stored: {error}") from None


def format_size(size_bytes: int) -> str:
    """Return a size in the unit that suits it."""
    if size_bytes < 1 << 10:
        return f"{size_bytes} B"
    unit, name = (1 << 10, "KiB") if size_bytes < 1 << 20 else (1 << 20, "MiB")
    return f"{size_bytes / unit:.1f} {name}"


class Room:
    """The size of each row, and the totals by role. The role "" is the scheduler's own."""

    def __init__(self) -> None:
        self.used_bytes = 0
        self.by_role: Counter[str] = Counter()
        self.reserved: Mapping[str, int] = {}  # The bytes that accepted work will add, by role.
        self._rows: dict[RowId, tuple[str, int]] = {}
        self._small_bytes = 0  # The growth by small changes since the store became full.
        self.set_quotas(SpaceQuotas())

    def set_quotas(self, quotas: SpaceQuotas) -> None:
        """Derive the capacity from the limits that the masters reported."""
        left_bytes = quotas.principal_bytes - quotas.elsewhere_bytes
        shared_bytes = max(0, int(left_bytes * SHARE))
        settings = {
            "scheduler_bytes_max": quotas.scheduler_bytes,
            "principal_bytes_max": shared_bytes,
        }
        least_bytes = min(settings.values())
        # A setting is named unless it allows clearly more, because raising the other gains little.
        names = " and ".join(name for name, size in settings.items() if size <= least_bytes * 1.25)
        self.capacity_bytes, self.remedy = least_bytes, f"raise {names} on the masters"
        self._ceiling_bytes = (left_bytes + quotas.reserve_bytes) * CEILING_SHARE
        if quotas == SpaceQuotas():
            self.capacity_bytes, self.remedy = OLD_MASTERS_BYTES, "upgrade the masters"
            self._ceiling_bytes = CAPACITY_BYTES
        if self.capacity_bytes > CAPACITY_BYTES:
            self.capacity_bytes, self.remedy = CAPACITY_BYTES, "start a second scheduler"

    @property
    def is_full(self) -> bool:
        """Whether all roles together are near the capacity."""
        return self.used_bytes > self.capacity_bytes * FULL_SHARE

    def use_of(self, role: str) -> int:
        """Return the bytes that count against a role's limit: its rows and its reserved room."""
        return self.by_role[role] + self.reserved.get(role, 0)

    def size_of(self, row: RowId) -> int:
        """Return the recorded size of a row, or 0."""
        return self._rows.get(row, ("", 0))[1]

    def resize(self, row: RowId, size_bytes: int) -> None:
        """Record the size of a row. A size of 0 forgets the row."""
        role, old_bytes = self._rows.pop(row, ("", 0))
        if size_bytes:
            self._rows[row] = role, size_bytes
        self.by_role[role] += size_bytes - old_bytes
        self.used_bytes += size_bytes - old_bytes
        if size_bytes < old_bytes:
            self._small_bytes = max(0, self._small_bytes + size_bytes - old_bytes)
            if not self.by_role[role]:
                del self.by_role[role]

    def charge(self, row: RowId, role: str) -> None:
        """Count a recorded row against a role."""
        old_role, size_bytes = self._rows[row]
        if role != old_role:
            self._rows[row] = role, size_bytes
            self.by_role[role] += size_bytes
            self.by_role[old_role] -= size_bytes
            if not self.by_role[old_role]:
                del self.by_role[old_role]

    def limit_bytes(self, role: str, others_added_bytes: int = 0) -> int:
        """Return the most that a role may use, given what the other roles use."""
        others_bytes = self.used_bytes - self.by_role[role] + others_added_bytes
        return max(0, int((self.capacity_bytes - others_bytes) * SHARE))

    def free_bytes(self, role: str) -> int:
        """Return the bytes that a role may add. It is negative if the role is over its limit."""
        return self.limit_bytes(role) - self.by_role[role]

    def require(self, added_bytes: Mapping[str, int]) -> None:
        """Raises: StoreFullError unless each role may add these bytes. Shrinking always works."""
        total_bytes = sum(added_bytes.values())
        for role, added in added_bytes.items():
            used, limit = self.use_of(role), self.limit_bytes(role, total_bytes - added)
            if added > limit and (others := self.used_bytes - self.by_role[role]) > limit:
                raise StoreFullError(
                    f"the scheduler's storage is full for the role {role}: other roles use "
                    f"{format_size(others)} of its {format_size(self.capacity_bytes)}, and the "
                    f"change needs {format_size(added)}; ask an operator to {self.remedy}, or to "
                    "have the other roles remove workloads"
                )
            if added > 0 and used + added > limit:
                raise self._full(f" for the role {role}" if role else "", used, limit, added)

    def admit(self, added_bytes: int, *, uses_reserve: bool) -> None:
        """Raises: StoreFullError unless the whole store may grow by one assignment's bytes."""
        limit = max(self.capacity_bytes, int(self._ceiling_bytes) if uses_reserve else 0)
        if added_bytes <= 0 or self.used_bytes + added_bytes <= limit:
            return
        if added_bytes > min(SMALL_CHANGE_BYTES, SMALL_CHANGES_BYTES - self._small_bytes):
            raise self._full("", self.used_bytes, self.capacity_bytes, added_bytes)
        self._small_bytes += added_bytes

    def _full(self, scope: str, used: int, limit: int, added: int) -> StoreFullError:
        return StoreFullError(
            f"the scheduler's storage is full{scope}: it uses {format_size(used)}, the limit is "
            f"{format_size(limit)}, and the change needs {format_size(added)} more; remove "
            f"workloads that are not needed, or ask an operator to {self.remedy}"
        )
