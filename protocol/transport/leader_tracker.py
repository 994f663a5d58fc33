"""Determine the leader from the masters' announcements, which arrive in any order."""

from protocol.messages.link import Leader
from protocol.transport.connection import Peer


class LeaderTracker:
    """Keep each master's latest announcement and follow the highest epoch that has a leader.

    The first leader that is found fixes the cluster's `origin`. After that, masters of another
    origin are ignored whatever their epoch, because a master that bootstrapped its own cluster by
    mistake is the leader of that cluster. The first leader must be named by a majority of the
    masters, unless `trust` is called.
    """

    __slots__ = (
        "_announcements",
        "_is_trusting",
        "address",
        "epoch",
        "leader",
        "masters",
        "origin",
    )

    def __init__(self, origin: str = "", masters: int = 1) -> None:
        """`masters` is the number of masters, from which the majority is computed."""
        self.origin = origin  # Empty until the first leader is found.
        self.epoch = 0  # The highest epoch seen; it never decreases.
        self.address = ""  # The advertised address of that epoch's leader.
        self.leader: Peer | None = None  # The open connection to the leader.
        self.masters = masters
        self._is_trusting = False
        self._announcements: dict[Peer, Leader] = {}

    @property
    def is_unconfirmed(self) -> bool:
        """Whether a master claims to be the leader but no majority has confirmed one."""
        return not self.origin and any(w.is_me and w.origin for w in self._announcements.values())

    def record(self, peer: Peer, announcement: Leader) -> bool:
        """Record a master's announcement. Return whether the master belongs to this cluster."""
        if not self._is_foreign(announcement):
            self._announcements[peer] = announcement
            self._settle()
        if self._is_foreign(announcement):
            self.forget(peer)
            return False
        return True

    def trust(self) -> None:
        """Accept a master's claim to be the leader without confirmation by a majority."""
        self._is_trusting = True
        self._settle()

    def forget(self, peer: Peer) -> None:
        """Discard the announcement of a master whose connection has closed."""
        self._announcements.pop(peer, None)
        self._choose()

    def _settle(self) -> None:
        self._find_origin()
        for announcement in self._announcements.values():
            # A master without a leader may be an isolated candidate, so its term is ignored.
            is_ours = bool(self.origin) or not announcement.origin
            if announcement.address and announcement.epoch >= self.epoch and is_ours:
                self.epoch, self.address = announcement.epoch, announcement.address
        self._choose()

    def _find_origin(self) -> None:
        if self.origin:
            return
        leading = [
            announcement
            for announcement in self._announcements.values()
            if announcement.is_me and announcement.origin
        ]
        confirmed = [
            announcement
            for announcement in leading
            if self._is_trusting or self._is_named_by_most(announcement)
        ]
        if confirmed:
            self.origin = max(confirmed, key=lambda announcement: announcement.epoch).origin
            self._announcements = {
                p: announcement
                for p, announcement in self._announcements.items()
                if not self._is_foreign(announcement)
            }

    def _is_named_by_most(self, leading: Leader) -> bool:
        named = (leading.address, leading.epoch)
        count = sum(
            (announcement.address, announcement.epoch) == named
            for announcement in self._announcements.values()
        )
        return 2 * count > self.masters

    def _is_foreign(self, announcement: Leader) -> bool:
        return bool(announcement.origin and self.origin) and announcement.origin != self.origin

    def _choose(self) -> None:
        if self.leader is None or not self._leads(self.leader):
            self.leader = next((peer for peer in self._announcements if self._leads(peer)), None)

    def _leads(self, peer: Peer) -> bool:
        announcement = self._announcements.get(peer)
        if announcement is None or not announcement.is_me or announcement.epoch != self.epoch:
            return False
        return bool(self.origin) or not announcement.origin
