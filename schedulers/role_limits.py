"""Divide a limit on a number of things between the roles of a scheduler."""

from collections.abc import Mapping, Sequence


def limit_for_role(limit: int, role: str, counts: Mapping[str, int], roles: Sequence[str]) -> int:
    """Return the highest count that `role` may reach, given the counts of all roles.

    Half of the limit is set aside in equal parts for `roles`, and any role may use the rest. A role
    gets its part even if the others filled the limit before it was added.
    """
    part = limit // (2 * len(roles))
    taken = sum(
        max(counts.get(other, 0), part if other in roles else 0)
        for other in {*counts, *roles} - {role}
    )
    return max(limit - taken, part if role in roles else 0)
