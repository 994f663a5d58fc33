"""Delete the volumes of removed instances and release their reservations."""

from collections.abc import Callable, Iterator

from protocol.messages.framework import DestroyVolume, Offer, Operation, Reserve
from protocol.messages.values import Constraint
from protocol.resources import Resources
from schedulers.sdk.context import Term
from schedulers.sdk.instance import Home, Instance
from schedulers.sdk.instances import Instances
from schedulers.sdk.placement import Need

# A request must name cpus and mem. The offer for it also lists the agent's idle volumes.
SMALLEST = Resources({"cpus": 1, "mem": 1})
RELEASE_NS = 1_000_000_000
# Volumes that their agent's offers have lacked for this long are gone: an earlier leader released
# them just before it failed. Until then, a task that is being killed may still use them.
MISSING_S_MAX = 3600.0


class VolumeReleases:
    """The reservations of removed instances. Releasing one takes an offer of its agent."""

    def __init__(self, term: Term, instances: Instances) -> None:
        self.on_change: Callable[[], None] = lambda: None
        self._homes = term.store.table("sdk.releases", Home)
        self._now = term.now
        self._missing_since: dict[str, float] = {}
        instances.listeners.append(self._instance_changed)

    def needs(self) -> Iterator[tuple[str, Need]]:
        """Yield the role and the requirements that attract an offer for each release."""
        for home in self._homes.values():
            yield home.role, Need(SMALLEST, 0, (Constraint("agent", (home.agent_id,)),))

    def operations(self, offer: Offer) -> tuple[list[Operation], list[str]]:
        """Return the operations that this offer allows, and the reservations that they release."""
        operations: list[Operation] = []
        released, gone, now = [], [], self._now()
        for name, home in self._homes.items():
            if home.agent_id != offer.agent_id or home.role != offer.role:
                continue
            if volumes := [each for each in offer.volumes if each.reservation == name]:
                operations += (DestroyVolume(volume=each.id) for each in volumes)
                # The disk cannot be unreserved until the agent has deleted the volumes. Growing the
                # reservation sets a TTL instead, after which the masters release all of it.
                operations.append(
                    Reserve("", name, home.role, SMALLEST, ttl_ns=RELEASE_NS, is_kept=True)
                )
                released.append(name)
            elif now - self._missing_since.setdefault(name, now) > MISSING_S_MAX:
                gone.append(name)
        if gone:
            self.forget(gone)
        return operations, released

    def forget(self, reservations: list[str]) -> None:
        """Record that these reservations are released."""
        for name in reservations:
            self._homes.pop(name, None)
            self._missing_since.pop(name, None)
        self.on_change()

    def _instance_changed(self, before: Instance | None, after: Instance | None) -> None:
        if before is None or before.home is None:
            return
        if after is None or (before.goal == "remove" and after.goal == "run"):
            self._homes[before.home.reservation] = before.home
            self.on_change()
