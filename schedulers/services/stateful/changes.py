"""Validate requested changes of stateful sets. A function that raises has changed nothing."""

import graphlib
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence

from msgspec.structs import replace

from schedulers.sdk.placement import Host, count_fitting
from schedulers.services.claims import NameCheck
from schedulers.services.effort import effort_of, require_effort
from schedulers.services.errors import Conflict, Invalid, Missing, located
from schedulers.services.limits import check_instances, check_published_labels
from schedulers.services.roles import Roles
from schedulers.services.stateful import specs
from schedulers.services.stateful.addresses import dependency_prefix
from schedulers.services.stateful.controller import StatefulSets, with_member
from schedulers.services.stateful.definition import SetDefinition, check_size
from schedulers.services.stateful.records import Member, Run, StatefulSet, set_claims
from schedulers.services.stateful.rollout import explain_quorum
from schedulers.services.translation.launch_rules import check_tasks

ROLE_SETS_MAX = 500  # Each change of a set visits all sets, to find those that depend on it.


def define(
    sets: StatefulSets, definitions: Mapping[str, SetDefinition], service_ids: Collection[str]
) -> dict[str, StatefulSet]:
    """Return the new records by their paths in the request. Raises: Invalid, Conflict."""
    if len(definitions) > 1:  # The limits of one definition bound its effort.
        require_effort(sum(_effort_of(sets, each) for each in definitions.values()))
    known = {name: each.definition for name, each in sets.records.items() if not each.is_removing}
    known |= {each.id: each for each in definitions.values()}
    records, roles, names = {}, sets.roles, NameCheck(sets.claims)
    for path, given in definitions.items():
        old = sets.records.get(given.id)
        definition = roles.assign(given, old.definition if old else None)
        with located(path, definition.id):
            if definition.id in service_ids:
                raise Invalid("/id", "a service has this id; remove it, or choose another id")
            check_size(definition)
            if old is None or not is_reduced(old.definition, definition):
                roles.require_current(roles.of(definition))
                check_published_labels(definition, 1 + definition.instances)
                spec = specs.check_specs(definition, roles.implicit)
                # A stored definition can still grow if the rules have become stricter.
                if old is None or not is_reduced(definition, old.definition):
                    check_tasks(definition, spec)
            revision = specs.revision_of(specs.base_spec(definition, roles.implicit))
            names.require_free(definition.id, roles.of(definition), set_claims(definition))
            _check_dependencies(definition, known)
            if old is not None:
                _check_update(old, definition, roles)
        if old is None:
            records[path] = StatefulSet(definition, revision)
        elif revision == specs.revision_of(specs.base_spec(old.definition, roles.implicit)):
            records[path] = replace(old, definition=definition)
        else:
            records[path] = replace(old, definition=definition, revision=revision)
    _check_totals(sets, records.values())
    return records


def is_reduced(old: SetDefinition, new: SetDefinition) -> bool:
    """Return whether a definition equals the old one, except for fewer members and their quorum."""
    kept = replace(old, instances=new.instances, quorum=new.quorum)
    return new.instances <= old.instances and kept == new


def check_room(definition: SetDefinition, implicit_role: str, hosts: Sequence[Host]) -> None:
    """Raises: Invalid unless all members of a new set fit on the agents."""
    count = definition.instances
    fitting, reason = count_fitting(specs.base_spec(definition, implicit_role), count, hosts)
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
            is_own = sets.role_of(other) == sets.role_of(stateful)
            subject = other.id if is_own else "a stateful set of another role"
            raise Conflict(f"{subject} depends on {stateful.id}; remove it first")
    sets.put(replace(stateful, is_removing=True))


def _effort_of(sets: StatefulSets, definition: SetDefinition) -> int:
    """Each command and each member has a spec of its own."""
    old = sets.records.get(definition.id)
    if old is not None and is_reduced(old.definition, definition):
        return effort_of(definition)
    return effort_of(definition) * (2 + (len(definition.commands) + definition.instances) // 3)


def _check_totals(sets: StatefulSets, records: Iterable[StatefulSet]) -> None:
    counts, members = Counter(map(sets.role_of, sets.records.values())), Counter[str]()
    for new in records:
        role = sets.role_of(new)
        members[role] += max(0, new.definition.instances - len(new.members))
        if new.id not in sets.records:
            counts[role] += 1
            if counts[role] > ROLE_SETS_MAX:
                reason = f"the role {role} may have at most {ROLE_SETS_MAX} stateful sets"
                raise Invalid("/", f"{reason}; remove those that are not needed")
    check_instances(sets.catalog, members)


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


def _check_update(old: StatefulSet, definition: SetDefinition, roles: Roles) -> None:
    if old.is_removing:
        raise Conflict(f"{old.id} is being removed; wait until its members have stopped")
    if definition == old.definition:
        return
    _require_no_run(old)
    before, after = (specs.base_spec(each, roles.implicit) for each in (old.definition, definition))
    ports = [{each.name: each.number for each in spec.ports} for spec in (before, after)]
    for path, subject, is_same in (
        ("/container/volumes", "persistent volumes", before.volumes == after.volumes),
        ("/portDefinitions", "ports", ports[0] == ports[1]),
        ("/role", "role", roles.of(old.definition) == roles.of(definition)),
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
    edges, queue = {}, [definition.id]
    while queue:
        if (set_id := queue.pop()) not in edges and set_id in known:
            edges[set_id] = known[set_id].dependencies
            queue += edges[set_id]
    try:
        graphlib.TopologicalSorter(edges).prepare()
    except graphlib.CycleError as error:
        if definition.id in (cycle := error.args[1]):
            raise Invalid("/dependencies", f"they form a cycle: {' -> '.join(cycle)}") from None
