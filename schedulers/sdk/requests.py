"""Express requirements as resource requests within the masters' limits."""

from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import replace

from protocol.messages.framework import Want
from protocol.messages.values import Constraint
from protocol.model.quantities import listed_quantities
from schedulers.sdk.placement import Need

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


def _split(constraints: Iterable[Constraint]) -> Iterator[Constraint]:
    for constraint in constraints:
        values = constraint.values
        if len(values) <= VALUES_MAX:
            yield constraint
        elif constraint.is_negated:
            for start in range(0, len(values), VALUES_MAX):
                yield replace(constraint, values=values[start : start + VALUES_MAX])
