"""Match tasks to offers with a first-fit-decreasing strategy. All functions are pure."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace

from protocol.constraints import format_constraints, is_admitted
from protocol.messages.framework import Offer, Want
from protocol.messages.values import Constraint
from protocol.model.quantities import listed_quantities
from protocol.resources import (
    EMPTY,
    Resources,
    dominant_share,
    format_amount,
    format_resources,
    sum_resources,
)


@dataclass(frozen=True, slots=True)
class Demand:
    """The requirements of one task on one agent.

    `name` is for the caller's use. `ports` is the number of arbitrary ports that the task needs in
    addition to `resources`. `volumes` lists the IDs of the persistent volumes that it uses.
    """

    name: str
    resources: Resources
    ports: int = 0
    constraints: tuple[Constraint, ...] = ()
    volumes: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Placement:
    """A demand and the resources assigned to it, including the chosen ports."""

    demand: Demand
    resources: Resources


@dataclass(frozen=True, slots=True)
class Matching:
    """The result of `match_offers`: placements by offer ID, and the demands that did not fit."""

    placements: dict[str, tuple[Placement, ...]] = field(default_factory=dict)
    unserved: tuple[Demand, ...] = ()


def match_offers(offers: Sequence[Offer], demands: Sequence[Demand]) -> Matching:
    """Assign each demand to the first offer that fits, largest dominant share first.

    No offer is overcommitted, and a volume that is not shared goes to one demand only. The caller
    still has to accept or decline the offers.
    """
    everything = sum_resources(offer.resources for offer in offers)
    rest = {offer.offer_id: offer.resources for offer in offers}
    taken: dict[str, None] = {}  # The exclusive volumes in use, as agent/volume.
    placements: dict[str, tuple[Placement, ...]] = {}
    unserved = []
    by_size = sorted(
        demands, key=lambda demand: dominant_share(demand.resources, everything), reverse=True
    )
    for demand in by_size:
        for offer in offers:
            left = rest[offer.offer_id]
            needed = claim(offer, left, demand)
            exclusive = [
                f"{offer.agent_id}/{each.id}"
                for each in offer.volumes
                if each.id in demand.volumes and not each.is_shared
            ]
            if needed is not None and not any(each in taken for each in exclusive):
                taken.update(dict.fromkeys(exclusive))
                rest[offer.offer_id] = left - needed
                placed = Placement(demand, needed)
                placements[offer.offer_id] = (*placements.get(offer.offer_id, ()), placed)
                break
        else:
            unserved.append(demand)
    return Matching(placements, tuple(unserved))


def want_all(demands: Iterable[Demand]) -> tuple[Want, ...]:
    """Convert demands to the argument of `Driver.request`, grouping identical demands."""
    counts: dict[Want, int] = {}
    for each in demands:
        amounts = dict(each.resources.quantities)
        if each.ports:
            amounts["ports"] = amounts.get("ports", 0) + 1000 * each.ports
        want = Want(listed_quantities(amounts), constraints=each.constraints)
        counts[want] = counts.get(want, 0) + 1
    return tuple(replace(want, count=count) for want, count in counts.items())


def claim(offer: Offer, left: Resources, demand: Demand) -> Resources | None:
    """Return the resources that the demand takes from `left`, or None if it does not fit."""
    if not is_admitted(demand.constraints, offer.agent_id, offer):
        return None
    if not has_volumes(offer, demand) or not left.contains(demand.resources):
        return None
    left = left - demand.resources
    ports = pick_ports(left, demand.ports)
    return None if ports is None else demand.resources + ports


def has_volumes(offer: Offer, demand: Demand) -> bool:
    """Return whether the offer includes every volume that the demand uses."""
    offered = {each.id for each in offer.volumes}
    return all(name in offered for name in demand.volumes)


def explain_shortage(offers: Sequence[Offer], demand: Demand) -> str:
    """Describe the first requirement of the demand that no offer meets."""
    if not offers:
        return "no resources are offered"
    admitted = [each for each in offers if is_admitted(demand.constraints, each.agent_id, each)]
    if not admitted:
        return f"no agent offers resources with {format_constraints(demand.constraints)}"
    admitted = [offer for offer in admitted if has_volumes(offer, demand)]
    if not admitted:
        names = ", ".join(demand.volumes)
        return f"no agent offers volume {names}; `quorate volume list` shows which tasks use it"
    for name, amount in demand.resources.scalars.items():
        most = max(offer.resources.scalars.get(name, 0) for offer in admitted)
        if most < amount:
            wanted = f"{name}:{format_amount(name, amount)}"
            return f"no agent offers {wanted} (the largest offer has {format_amount(name, most)})"
    if all(pick_ports(offer.resources, demand.ports) is None for offer in admitted):
        return f"no agent offers {demand.ports} ports"
    return f"no agent offers all of {format_resources(demand.resources)} at once"


def pick_ports(left: Resources, count: int) -> Resources | None:
    """Return the lowest `count` ports in `left`, or None if there are too few."""
    picked: list[tuple[int, int]] = []
    for first, last in left.ranges.get("ports", ()):
        if count <= 0:
            break
        end = min(last, first + count - 1)
        picked.append((first, end))
        count -= end - first + 1
    if count > 0:
        return None
    return Resources(ranges={"ports": tuple(picked)}) if picked else EMPTY


def list_ports(resources: Resources) -> tuple[int, ...]:
    """Return the individual port numbers in `resources`."""
    spans = resources.ranges.get("ports", ())
    return tuple(port for first, last in spans for port in range(first, last + 1))
