"""The objects of this process that read their files again when SIGHUP arrives."""

import weakref
from typing import Protocol


class Reloadable(Protocol):
    """An object that is built from files."""

    def reload(self) -> object:
        """Read the files again. If they are unusable, log the reason and keep the current state."""


_REGISTERED: weakref.WeakSet[Reloadable] = weakref.WeakSet()


def reload_on_hangup(reloadable: Reloadable) -> None:
    """Include an object in `reload_all` for as long as it exists."""
    _REGISTERED.add(reloadable)


def reload_all() -> int:
    """Reload every registered object and return their number."""
    registered = tuple(_REGISTERED)
    for reloadable in registered:
        reloadable.reload()
    return len(registered)
