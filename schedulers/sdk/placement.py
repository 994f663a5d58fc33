"""Decide where instances fit, and explain why they do not. All functions are pure."""

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from protocol.constraints import format_constraint, is_admitted
from protocol.messages.values import Attribute, Constraint
from protocol.resources import Resources, format_amount, format_resources
from schedulers.matching import pick_ports
from schedulers.sdk.instance import Home, Launch
from schedulers.sdk.specs import InstanceSpec, PlacementRule


@dataclass(frozen=True, slots=True)
class Host:
    """An agent that accepts new tasks."""

    agent_id: str
    hostname: str
    attributes: tuple[Attribute, ...]
    total: Resources
    free: Resources

    def value_of(self, attribute: str) -> str | None:
        """Return the value of an attribute, including `hostname` and `agent`."""
        implicit = {"hostname": self.hostname, "agent": self.agent_id}
        values = (each.value for each in self.attributes if each.name == attribute)
        return implicit.get(attribute) or next(values, None)


@dataclass(frozen=True, slots=True)
class Need:
    """The requirements of one launch."""

    resources: Resources
    ports: int  # The number of arbitrary ports, in addition to `resources`.
    constraints: tuple[Constraint, ...]

    @classmethod
    def of(cls, spec: InstanceSpec) -> "Need":
        """Return the requirements of a first launch, without the placement rules."""
        ports = sum(not port.number for port in spec.ports)
        return cls(spec.resources + spec.volume_resources, ports, spec.constraints)

    def admits(self, host: Host) -> bool:
        """Return whether the host meets the constraints."""
        return is_admitted(self.constraints, host.agent_id, host)

    def take(self, free: Resources) -> Resources | None:
        """Return the part of `free` that the launch takes, or None if it does not fit."""
        if not free.contains(self.resources):
            return None
        if not self.ports:
            return self.resources
        ports = pick_ports(free - self.resources, self.ports)
        return None if ports is None else self.resources + ports


def rule_constraints(
    spec: InstanceSpec, placed: Sequence[Launch | Home | Host], total: int, hosts: Sequence[Host]
) -> tuple[Constraint, ...]:
    """Return the constraints that the rules put on the next instance of `total`, after `placed`."""
    constraints: list[Constraint] = []
    for rule in spec.rules:
        counts = Counter(filter(None, (each.value_of(rule.attribute) for each in placed)))
        if rule.kind == "same":
            constraints.append(Constraint(rule.attribute, tuple(counts)[:1]))
            continue
        constraints.append(Constraint(rule.attribute))  # The agent must have the attribute.
        if rule.kind == "max_per":
            full = [value for value, count in counts.items() if count >= rule.limit]
        else:
            full = _full_values(counts, total, rule.limit or _count_values(spec, rule, hosts))
        if full:
            constraints.append(Constraint(rule.attribute, tuple(sorted(full)), is_negated=True))
    return tuple(constraints)


def _full_values(counts: Counter[str], total: int, values: int) -> list[str]:
    """Each value gets an equal number of instances, and some get one of the remainder."""
    each, remainder = divmod(total, max(values, len(counts), 1))
    has_remainder = sum(count > each for count in counts.values()) < remainder
    return [value for value, count in counts.items() if count >= each + has_remainder]


def _count_values(spec: InstanceSpec, rule: PlacementRule, hosts: Iterable[Host]) -> int:
    need = Need.of(spec)
    suitable = (host for host in hosts if need.admits(host) and need.take(host.total) is not None)
    return len({host.value_of(rule.attribute) for host in suitable} - {None})


def explain_shortage(need: Need, hosts: Sequence[Host]) -> str:
    """Return the first requirement that no host meets now, or "" if the launch fits on one."""
    if not hosts:
        return "the cluster has no active agent"
    for constraint in need.constraints:
        remaining = [host for host in hosts if is_admitted((constraint,), host.agent_id, host)]
        if not remaining:
            return f"no suitable agent meets the constraint {format_constraint(constraint)[:200]}"
        hosts = remaining
    if any(need.take(host.free) is not None for host in hosts):
        return ""
    for name, amount in need.resources.scalars.items():
        most = max(host.free.scalars.get(name, 0) for host in hosts)
        if most < amount:
            wanted, largest = format_amount(name, amount), format_amount(name, most)
            return f"no suitable agent has {name}:{wanted} free (the most is {largest})"
    ports = f" and {need.ports} more ports" if need.ports else ""
    return f"no suitable agent has {format_resources(need.resources)}{ports} free at once"


def count_fitting(
    spec: InstanceSpec, count: int, hosts: Sequence[Host], placed: Sequence[Launch] = ()
) -> tuple[int, str]:
    """Return how many of `count` more instances fit on the free resources, and why no more do."""
    base, total = Need.of(spec), count + len(placed)
    taken: list[Launch | Host] = list(placed)
    free = list(hosts)
    index = 0  # Without rules, a host that was too full stays too full.
    for fitted in range(count):
        constraints = base.constraints + rule_constraints(spec, taken, total, hosts)
        need = Need(base.resources, base.ports, constraints)
        for index in range(0 if spec.rules else index, len(free)):  # noqa: B020
            host = free[index]
            if need.admits(host) and (part := need.take(host.free)) is not None:
                free[index] = replace(host, free=host.free - part)
                taken.append(host)
                break
        else:
            return fitted, explain_shortage(need, free)
    return count, ""
