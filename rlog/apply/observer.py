"""The interface through which a component follows the entries that an apply loop applies."""

from collections.abc import Sequence
from typing import Any


class EntryObserver:
    """Follows a state entry by entry. This base class ignores everything.

    The methods run in the event loop. They must be quick, and must not raise or change the state.
    """

    def restored(self, state: Any, index: int) -> None:
        """The state was replaced by the snapshot at `index`, and uncommitted entries are void.

        Entries after `index` are applied next, even if they were applied before.
        """

    def applied(self, state: Any, index: int, events: Sequence[Any]) -> None:
        """An entry was applied. On a leader it is not committed yet."""

    def committed(self, index: int) -> None:
        """The applied entries up to `index` are committed."""

    def compacting(self) -> None:
        """A snapshot has begun, after which the committed entries cannot be replayed."""
