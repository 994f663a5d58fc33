"""Validate requested changes of stateful sets. A function that raises has changed nothing."""

import graphlib
from collections.abc import Collection, Mapping, Sequence

from msgspec.structs import replace

from schedulers.sdk.placement import Host, count_fitting
from schedulers.services.errors import Conflict, Invalid, Missing, located
from schedulers.services.stateful import specs
from schedulers.services.stateful.addresses import dependency_prefix
from schedulers.services.stateful.controller import StatefulSets, with_member
from schedulers.services.stateful.definition import SetDefinition, check_size
from schedulers.services.stateful.records import Member, Run, StatefulSet
from schedulers.services.stateful.rollout import explain_quorum


def define(
    sets: StatefulSets, definitions: Mapping[str, SetDefinition], service_ids: Collection[str]
) -> dict[str, StatefulSet]:
    """Return the new records by their paths in the request. Raises: Invalid, Conflict."""
    known = {name: each.definition for name, each in sets.records.items() if not each.is_removing}
    known |= {each.id: each for each in definitions.values()}
    records = {}
    for path, definition in definitions.items():
        with located(path, definition.id):
            if definition.id in service_ids:
                raise Invalid("/id", "a service has this id; remove it, or choose another id")
            check_size(definition)
            revision = specs.revision_of(specs.check_specs(definition, sets.roles))
            _check_dependencies(definition, known)
            if (old := sets.records.get(definition.id)) is not None:
                _check_update(old, definition, sets.roles)
        if old is None:
            records[path] = StatefulSet(definition, revision)
        elif revision == specs.revision_of(specs.base_spec(old.definition, sets.roles)):
            records[path] = replace(old, definition=definition)
        else:
            records[path] = replace(old, definition=definition, revision=revision)
    return records


def check_room(definition: SetDefinition, roles: Sequence[str], hosts: Sequence[Host]) -> None:
    """Raises: Invalid unless all members of a new set fit on the agents."""
    count = definition.instances
    fitting, reason = count_fitting(specs.base_spec(definition, roles), count, hosts)
    if fitting < count:
        reason = f"only {fitting} of {count} members fit: {reason}; force=true waits for room"
        raise Invalid("/instances", reason)


def restart(sets: StatefulSets, stateful: StatefulSet, index: int | None, *, force: bool) -> None:
    """Restart one member or all of them, when the quorum allows it. Raises: Missing."""
    for each in _selected(stateful, index):
        stateful = with_member(stateful, each, restarts=stateful.members[each].restarts + 1)
    sets.put(replace(stateful, is_forced=force))


def replace_member(sets: StatefulSets, stateful: StatefulSet, index: int, *, force: bool) -> None:
    """Delete a member's volumes, and place the member again. Raises: Missing, Conflict."""
    _require_member(stateful, index, len(stateful.members))
    old, members = stateful.members[index], list(stateful.members)
    if index >= stateful.definition.instances and not old.version:
        members[index] = Member()  # It has left the set, so a later member does not replace it.
    else:
        # After a disconnection from the masters, the stored statuses may be out of date.
        if not force and not sets.instances.reconciliation.is_done:
            raise Conflict("the states of the members are not known yet; try again in a moment")
        reason = explain_quorum(stateful.definition, sets.states(stateful), index)
        if reason and old.is_placed and not force:
            raise Conflict(f"{reason}; force=true replaces it anyway, which can lose data")
        replaced = old.address if old.has_joined else old.replaced
        members[index] = Member(address=old.address, replaced=replaced)
    sets.instances.remove(stateful.instance_name(index))
    sets.put(replace(stateful, members=tuple(members)))


def start_run(
    sets: StatefulSets, stateful: StatefulSet, name: str, arguments: Sequence[str], only: int | None
) -> None:
    """Run a command for one member or for all of them. Raises: Missing, Conflict."""
    names = [each.name for each in stateful.definition.commands]
    if name not in names:
        defined = f"its commands are {', '.join(names)}" if names else "add it to commands"
        raise Missing(f"{stateful.id} has no command {name[:80]!r}; {defined}")
    _require_no_run(stateful)
    if not (pending := tuple(_selected(stateful, only))):
        raise Conflict(f"{stateful.id} has no members; scale it up first")
    number = stateful.run.number + 1 if stateful.run else 1
    sets.put(replace(stateful, run=Run(number, name, tuple(arguments), pending)))


def cancel_run(sets: StatefulSets, stateful: StatefulSet) -> None:
    """Kill the running command, and skip the remaining members. Raises: Conflict."""
    if stateful.run is None or stateful.run.state != "running":
        raise Conflict(f"{stateful.id} is not running a command")
    sets.instances.remove(stateful.command_instance)
    sets.put(replace(stateful, run=replace(stateful.run, state="canceled")))


def remove(sets: StatefulSets, stateful: StatefulSet) -> None:
    """Stop all members and delete their volumes. Raises: Conflict."""
    for other in sets.records.values():
        if stateful.id in other.definition.dependencies:
            raise Conflict(f"{other.id} depends on {stateful.id}; remove it first")
    sets.put(replace(stateful, is_removing=True))


def _selected(stateful: StatefulSet, index: int | None) -> Sequence[int]:
    if index is None:
        return range(stateful.definition.instances)
    _require_member(stateful, index, stateful.definition.instances)
    return [index]


def _require_member(stateful: StatefulSet, index: int, count: int) -> None:
    if index >= count:
        numbers = f"its members are 0 to {count - 1}" if count else "it has no members"
        raise Missing(f"{stateful.id} has no member {index}; {numbers}")


def _require_no_run(stateful: StatefulSet) -> None:
    if stateful.run is not None and stateful.run.state == "running":
        remedy = "wait for it to finish, or cancel it"
        raise Conflict(f"{stateful.id} is running the command {stateful.run.name}; {remedy}")


def _check_update(old: StatefulSet, definition: SetDefinition, roles: Sequence[str]) -> None:
    if old.is_removing:
        raise Conflict(f"{old.id} is being removed; wait until its members have stopped")
    if definition == old.definition:
        return
    _require_no_run(old)
    before, after = specs.base_spec(old.definition, roles), specs.base_spec(definition, roles)
    ports = [{each.name: each.number for each in spec.ports} for spec in (before, after)]
    for path, subject, is_same in (
        ("/container/volumes", "persistent volumes", before.volumes == after.volumes),
        ("/portDefinitions", "ports", ports[0] == ports[1]),
        ("/role", "role", old.role(roles) == replace(old, definition=definition).role(roles)),
    ):
        if not is_same:
            reason = f"the {subject} of a stateful set cannot change; choose another id"
            raise Invalid(path, reason)


def _check_dependencies(definition: SetDefinition, known: Mapping[str, SetDefinition]) -> None:
    prefixes: set[str] = set()
    for index, each in enumerate(definition.dependencies):
        path, prefix = f"/dependencies({index})", dependency_prefix(each)
        if each not in known:
            raise Invalid(path, f"the stateful set {each} does not exist; define it too")
        if prefix in prefixes:
            raise Invalid(path, f"two dependencies would set the variables {prefix}_*; rename one")
        prefixes.add(prefix)
    try:
        graphlib.TopologicalSorter({key: one.dependencies for key, one in known.items()}).prepare()
    except graphlib.CycleError as error:
        if definition.id in (cycle := error.args[1]):
            raise Invalid("/dependencies", f"they form a cycle: {' -> '.join(cycle)}") from None
