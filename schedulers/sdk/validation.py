"""Refuse specs and policies that could never run, before anything is stored."""

import math
from collections.abc import Iterator, Sequence
from typing import TypeVar

import msgspec

from protocol.constraints import number_of
from protocol.messages.values import Constraint
from protocol.model.patterns import validate_pattern
from protocol.model.quantities import check_quantities
from schedulers.sdk.specs import InstanceSpec, Record
from schedulers.sdk.updates import UpdatePolicy

PORT_MAX = 65_535
CHARACTERS_MAX = 256  # the masters' limit for each text of a constraint

R = TypeVar("R", bound=Record)


def as_stored(record: object, kind: type[R]) -> R:
    """Return the record as the next leader will read it: 3.0 for 3, and tuples for lists.

    Raises: TypeError if the record or one of its fields has the wrong type.
    """
    if not isinstance(record, kind):
        raise TypeError(f"expected an {kind.__name__}, but got a {type(record).__name__}")
    try:
        return msgspec.msgpack.decode(msgspec.msgpack.encode(record), type=kind)
    except (msgspec.MsgspecError, TypeError, OverflowError) as error:
        raise TypeError(f"the {kind.__name__} is not valid: {error}") from None


def check_name(name: str, subject: str) -> None:
    """Raises: TypeError or ValueError unless the name is a text that can be stored."""
    if not isinstance(name, str):
        raise TypeError(f"the name of {subject} must be a str, not a {type(name).__name__}")
    if not name or name.encode(errors="replace").decode() != name:
        raise ValueError(f"the name of {subject} must be non-empty Unicode text, not {name!r}")


def checked_spec(spec: InstanceSpec, roles: Sequence[str] | None) -> InstanceSpec:
    """Return the spec as it is stored. With `roles` None, it may have any role.

    Raises: TypeError or ValueError.
    """
    spec = as_stored(spec, InstanceSpec)
    if error := next(_spec_errors(spec), None):
        raise ValueError(f"the InstanceSpec is not valid: {error}")
    if roles is not None and spec.role and spec.role not in roles:
        raise ValueError(
            f"the framework lacks the role {spec.role!r}; use one of {', '.join(roles)}, "
            "or add it to the framework's roles"
        )
    return spec


def checked_policy(policy: UpdatePolicy | None) -> UpdatePolicy:
    """Return the policy as it is stored, or the default one. Raises: TypeError or ValueError."""
    policy = as_stored(UpdatePolicy() if policy is None else policy, UpdatePolicy)
    for name in ("min_available", "max_surge"):
        if not 0 <= (value := getattr(policy, name)) <= 1:
            raise ValueError(f"{name} is {value}; it must be a fraction from 0 to 1")
    names = ("batch_size", "canaries", "min_ready_s", "max_failures", "deadline_s")
    if error := next(_number_errors(policy, (*names, "progress_deadline_s")), None):
        raise ValueError(error)
    return policy


def _number_errors(record: Record, names: Sequence[str]) -> Iterator[str]:
    for name in names:
        if (value := getattr(record, name)) is not None and not 0 <= value < math.inf:
            yield f"{name} is {value}; it must be finite and not negative"


def _spec_errors(spec: InstanceSpec) -> Iterator[str]:
    if not spec.tasks:
        yield "it needs at least one task"
    yield from _port_errors(spec)
    for volume in spec.volumes:
        if volume.size_bytes < 1:
            yield f"size_bytes of the volume {volume.path!r} must be at least 1"
    # The masters refuse a whole request for one invalid size or constraint, so such a spec would
    # also keep the other instances of its role from getting offers.
    amounts = (spec.resources + spec.volume_resources).quantities
    if error := check_quantities(amounts):
        yield error
    for name in ("cpus", "mem"):
        if not amounts.get(name):
            yield f"its tasks have no {name}; give them resources, such as cpus:0.1;mem:64MiB"
    for constraint in (*spec.constraints, *(Constraint(rule.attribute) for rule in spec.rules)):
        yield from _constraint_errors(constraint)
    for rule in spec.rules:
        if rule.limit < (least := int(rule.kind == "max_per")):
            yield f"the limit of a {rule.kind} rule is {rule.limit}; it must be at least {least}"
    yield from _number_errors(spec, ("unreachable_s", "stop_delay_s"))
    yield from _number_errors(spec.backoff, ("initial_s", "factor", "max_s"))


def _port_errors(spec: InstanceSpec) -> Iterator[str]:
    for index, port in enumerate(spec.ports):
        earlier, subject = spec.ports[:index], f"the port {port.name!r}"
        if any(each.name == port.name for each in earlier):
            yield f"two ports have the name {port.name!r}; rename one"
        if port.number and any(each.number == port.number for each in earlier):
            yield f"two ports have the number {port.number}; change one"
        if not (0 <= port.number <= PORT_MAX and 0 <= port.container_port <= PORT_MAX):
            yield f"the numbers of {subject} must be 0 to {PORT_MAX}"
        if not 0 <= port.task < len(spec.tasks):
            yield f"{subject} names task {port.task}, but the last index is {len(spec.tasks) - 1}"
        elif any(not 0 <= each < len(spec.tasks[port.task].checks) for each in port.checks):
            yield f"{subject} names the checks {port.checks}, but its task lacks one of them"


def _constraint_errors(constraint: Constraint) -> Iterator[str]:
    subject = f"the constraint on {constraint.attribute[:40]!r}"
    texts = (constraint.attribute, constraint.pattern, *constraint.values)
    if not constraint.attribute:
        yield "a constraint or rule has no attribute name"
    if not all(len(each) <= CHARACTERS_MAX and each.isprintable() for each in texts):
        yield f"each text of {subject} must be printable and at most {CHARACTERS_MAX} characters"
    if any(each and number_of(each) is None for each in (constraint.least, constraint.most)):
        yield f"the bounds of {subject} must be numbers"
    if constraint.pattern and (error := validate_pattern(constraint.pattern)):
        yield f"{subject} has an invalid pattern: {error}"
