"""Words of a script's lines: durations, amounts, tasks, wishes."""

from dataclasses import replace

from master.core.settings import SECOND_NS
from protocol.constraints import parse_constraint
from protocol.messages.agent import RegisterAgent
from protocol.messages.framework import OfferFilter, Placement, Revocable, Want
from protocol.messages.values import Attribute, Execution, Group, TaskDescription
from protocol.model.quantities import listed_quantities, parse_quantities
from protocol.resources import Resources, parse_resources
from schedulers.run.task_flags import DEFAULT_TIMING, parse_checks

UNITS_NS = {"ns": 1, "ms": 10**6, "s": SECOND_NS, "m": 60 * SECOND_NS, "h": 3600 * SECOND_NS}
Options = dict[str, str]
ANSWERS = {"refuse", "as"}  # options of an accept, not resources


def duration(text: str) -> int:
    """Return nanoseconds: `250ms`, `5s`, `10m`."""
    number = text.rstrip("nmsh")
    return int(number) * UNITS_NS[text[len(number) :]]


def describe(task_id: str, words: Options) -> TaskDescription:
    """Return a task: amounts, and what matters of `command=`, `grace=`, `replaces=`, `limits=`,
    `preemptible=PRIORITY`, `check=` and `ready=` as `quorate run` has them,
    `group=NAME:PLACE/SIZE`, `executor=yes`, `in=EXECUTOR`.
    """
    spec = dict(words)
    command = spec.pop("command", "" if "in" in spec else "run")
    grace_ns = duration(spec.pop("grace", "0s"))
    replaces = spec.pop("replaces", "")
    limits = parse_resources(spec.pop("limits", ""))
    priority = spec.pop("preemptible", "")
    health, readiness = (spec.pop(name, "").split() for name in ("check", "ready"))
    checks = parse_checks(health, readiness, DEFAULT_TIMING)
    execution = Execution(bool(spec.pop("executor", "")), spec.pop("in", ""))
    group = group_of(spec.pop("group", ""))
    resources = resources_of(spec)
    return TaskDescription(
        task_id=task_id,
        command=(command,) if command else (),
        resources=resources,
        kill_grace_ns=grace_ns,
        replaces=replaces,
        limits=limits,
        priority=int(priority or 0),
        is_preemptible=bool(priority),
        checks=checks,
        group=group,
        execution=execution,
    )


def group_of(text: str) -> Group:
    """Return what `NAME:PLACE/SIZE` says, with `:expendable` or `:leading` behind it or not."""
    if not text:
        return Group()
    name, place, *flags = text.split(":")
    number, _, size = place.partition("/")
    return Group(name, int(size), int(number), "expendable" in flags, "leading" in flags)


def parse_want(text: str) -> Want:
    """Return what `3 cpus=1 mem=1GiB ports=2 where=rack=r1;zone!=a` says."""
    count, *words = text.split()
    spec = dict(word.split("=", 1) for word in words)
    constraints = tuple(map(parse_constraint, filter(None, spec.pop("where", "").split(";"))))
    amounts = parse_quantities(";".join(f"{name}:{amount}" for name, amount in spec.items()))
    return Want(listed_quantities(amounts), int(count), constraints)


def parse_filter(text: str) -> OfferFilter:
    """Return what `rack=r1;cpus:4;role=web` says."""
    parts = text.split(";")
    role = next((each[5:] for each in parts if each.startswith("role=")), "")
    where = [each for each in parts if _has_sign(each) and not each.startswith("role=")]
    least = parse_quantities(";".join(each for each in parts if not _has_sign(each)))
    return OfferFilter(role, tuple(map(parse_constraint, where)), listed_quantities(least))


def resources_of(words: Options) -> Resources:
    """Return resources; amounts below zero and the like are taken as they are."""
    raw = {name: int(text[1:]) for name, text in words.items() if text.startswith("!")}
    spec = ";".join(
        f"{name}:{text}" for name, text in words.items() if name not in ANSWERS | raw.keys()
    )
    parsed = parse_resources(spec)
    return Resources({**parsed.scalars, **raw}, parsed.ranges, parsed.sets)


def parse_placements(text: str) -> tuple[Placement, ...]:
    """Return what `a1@3 t1 cpus=1 mem=1GiB / a2 t2 cpus=1 mem=1GiB` says."""
    placements = []
    for part in text.split(" / "):
        where, task_id, *words = part.split()
        agent_id, _, version = where.partition("@")
        task = describe(task_id, dict(word.split("=", 1) for word in words))
        placements.append(Placement(agent_id, int(version or 0), (task,)))
    return tuple(placements)


def revocable_of(words: list[str]) -> Revocable:
    """Return whether what may be taken back is wanted: `revocable`, too; `only`, nothing else."""
    if "only" in words:
        return Revocable.ONLY
    return Revocable.TAKEN if "revocable" in words else Revocable.REFUSED


def parse_attributes(text: str) -> tuple[Attribute, ...]:
    """Return what `rack:r1,zone:a` says."""
    return tuple(Attribute(*each.split(":")) for each in filter(None, text.split(",")))


def able(register: RegisterAgent, version: str) -> RegisterAgent:
    """Return what an agent of this version registers with; an `old` one can do least."""
    is_new = version != "old"
    return replace(
        register,
        version=version,
        can_resize=is_new,
        can_lend=is_new,
        keeps_volumes=is_new,
        estimates=version == "estimating",
    )


def _has_sign(text: str) -> bool:
    return any(sign in text for sign in "=~<>")
