"""Express requirements as resource requests within the masters' limits."""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from protocol.messages.framework import Want
from protocol.messages.values import Constraint
from protocol.model.quantities import listed_quantities
from protocol.resources import Resources
from schedulers.sdk.placement import Host, Need

# The masters' limits for one request.
WANTS_MAX = 64
CONSTRAINTS_MAX = 16
VALUES_MAX = 64
PATTERNS_MAX = 16


def make_wants(needs: Iterable[tuple[Need, int]], turn: int) -> tuple[list[Want], bool]:
    """Return a request for these needs and counts, and whether it had to leave some out.

    Successive turns request different parts, so that needs that never fit do not starve the others.
    A constraint that exceeds a limit is left out, since every offer is checked again anyway.
    """
    counts: Counter[Need] = Counter()
    for need, count in needs:
        counts[need] += count
    listed = list(counts.items())
    start = turn * WANTS_MAX % len(listed) if len(listed) > WANTS_MAX else 0
    wants, patterns = [], 0
    for need, count in (listed[start:] + listed[:start])[:WANTS_MAX]:
        constraints = []
        for constraint in _split(need.constraints):
            patterns += bool(constraint.pattern)
            if not constraint.pattern or patterns <= PATTERNS_MAX:
                constraints.append(constraint)
        amounts = dict(need.resources.quantities)
        if need.ports:
            amounts["ports"] = amounts.get("ports", 0) + 1000 * need.ports
        wants.append(Want(listed_quantities(amounts), count, tuple(constraints[:CONSTRAINTS_MAX])))
    return wants, len(listed) > WANTS_MAX


def widen_for_fixed_ports(need: Need, count: int, hosts: Sequence[Host]) -> list[tuple[Need, int]]:
    """Return needs whose offers include the need's fixed ports.

    A request states only a number of ports, and an offer holds an agent's lowest free ones. So each
    agent is asked for as many ports as it has up to the highest fixed port.
    """
    fixed = need.resources.ranges.get("ports")
    if not fixed or not hosts:
        return [(need, count)]
    lower = Resources(ranges={"ports": ((0, fixed[-1][1]),)})
    agents: dict[int, list[str]] = {}  # by the number of ports
    for host in hosts:
        if need.admits(host) and host.total.contains(need.resources):
            ports = min(_count_ports(host.total & lower) + need.ports, _count_ports(host.free))
            agents.setdefault(max(1, ports), []).append(host.agent_id)
    rest = replace(need.resources, ranges={})
    widened = []
    for ports, names in agents.items():
        for start in range(0, len(names), VALUES_MAX):
            listed = Constraint("agent", tuple(names[start : start + VALUES_MAX]))
            wanted = min(count, len(listed.values))
            widened.append((Need(rest, ports, (listed, *need.constraints)), wanted))
    return widened


def _count_ports(resources: Resources) -> int:
    return resources.quantities.get("ports", 0) // 1000


def _split(constraints: Iterable[Constraint]) -> Iterator[Constraint]:
    for constraint in constraints:
        values = constraint.values
        if len(values) <= VALUES_MAX:
            yield constraint
        elif constraint.is_negated:
            for start in range(0, len(values), VALUES_MAX):
                yield replace(constraint, values=values[start : start + VALUES_MAX])
