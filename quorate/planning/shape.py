"""The shape of a task: its resources, role and constraints, in the spellings of `quorate run`."""

from collections.abc import Sequence
from dataclasses import dataclass

from master.core.frameworks.filters import check_constraints, check_patterns
from master.core.validation import check_role
from protocol.messages.values import Constraint
from protocol.model.quantities import parse_quantities
from protocol.parsing.constraints import parse_constraints
from protocol.resources import DISKS, parse_amount_flags
from quorate.planning.errors import InvalidQuestion

DEFAULTS = {"cpus": 100, "mem": 64 << 20}  # Those of `quorate run`.


@dataclass(frozen=True, slots=True)
class Shape:
    """`amounts` is in the units of `Resources.quantities`."""

    amounts: dict[str, int]
    role: str = "default"
    constraints: tuple[Constraint, ...] = ()
    is_region_aware: bool = False


def parse_shape(
    *,
    cpus: str = "",
    mem: str = "",
    disk: str = "",
    gpus: str = "",
    ports: int = 0,
    resources: str = "",
    role: str = "default",
    constraints: Sequence[str] = (),
    is_region_aware: bool = False,
) -> Shape:
    """Parse the flags of a task. `resources` lists amounts as a quota does.

    Raises: InvalidQuestion.
    """
    flags = {"cpus": cpus, "mem": mem, "disk": disk, "gpus": gpus}
    try:
        given = dict.fromkeys((name for name, text in flags.items() if text), 0)
        given |= parse_amount_flags(flags).scalars | ({"ports": 1000 * ports} if ports else {})
        listed = parse_quantities(resources)
        parsed = tuple(each for text in constraints for each in parse_constraints(text))
    except ValueError as error:
        raise InvalidQuestion(str(error)) from None
    if twice := sorted(given.keys() & listed.keys()):
        raise InvalidQuestion(f"{twice[0]} is given twice; use --{twice[0]} or --resources")
    amounts = DEFAULTS | given | listed
    for name, amount in amounts.items():
        if name in DEFAULTS and not amount:
            raise InvalidQuestion(f"{name} is 0, but every task needs cpus and mem")
        if name.startswith(DISKS):
            raise InvalidQuestion(f"a task can use {name} only through a volume; leave it out")
    if refused := check_role(role) or check_constraints(parsed) or check_patterns(parsed):
        raise InvalidQuestion(refused.text)
    nonzero = {name: amount for name, amount in amounts.items() if amount}
    return Shape(nonzero, role, parsed, is_region_aware)
