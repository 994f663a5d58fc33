"""The handlers below `/v2/quorate/stateful`. A change responds with the status of its set."""

from collections.abc import Iterator
from typing import Annotated

from msgspec import Meta
from msgspec.structs import replace

from protocol.messages.operator import Permission
from protocol.model.access import os_user_of
from protocol.support.text import count_of
from schedulers.differences import planned_change
from schedulers.sdk.http import Caller, Request
from schedulers.services.api.extensions import Scale
from schedulers.services.api.permissions import STORAGE_ACTIONS
from schedulers.services.api.problems import listing_problems, read_set
from schedulers.services.api.requests import body, flag, path_id
from schedulers.services.definitions.common import Count, Part
from schedulers.services.definitions.decoding import Json, convert_part
from schedulers.services.errors import Conflict, Missing, located
from schedulers.services.omitted_counts import with_member_counts
from schedulers.services.scheduler import ServicesScheduler
from schedulers.services.stateful import changes
from schedulers.services.stateful.definition import SetDefinition, read_sets
from schedulers.services.stateful.growth import growth_of, run_bytes
from schedulers.services.stateful.records import StatefulSet
from schedulers.services.stateful.specs import base_spec
from schedulers.services.stateful.status import set_status

Argument = Annotated[str, Meta(max_length=1024, pattern=r"^[^\x00]*\Z")]


class Restart(Part, frozen=True):
    member: Count | None = None


class Replace(Part, frozen=True):
    member: Count


class RunCommand(Part, frozen=True):
    command: str
    arguments: Annotated[tuple[Argument, ...], Meta(max_length=64)] = ()
    member: Count | None = None


def list_sets(scheduler: ServicesScheduler, request: Request) -> Json:
    """List the sets that the caller may see."""
    sets, caller = scheduler.stateful, request.state.caller
    visible = (each for each in sets.records.values() if caller.may("view", sets.role_of(each)))
    return {"sets": [set_status(sets, each) for each in sorted(visible, key=lambda one: one.id)]}


def get_set(scheduler: ServicesScheduler, request: Request) -> Json:
    """Return one set with its members."""
    status = set_status(scheduler.stateful, _find(scheduler, request))
    return status | {"frameworkId": scheduler.framework_id}


async def apply(scheduler: ServicesScheduler, request: Request) -> Json:
    """Create or update the sets of a document, all of them or none. `dryRun` changes nothing."""
    document = with_member_counts(body(request), scheduler.stateful.records)
    with listing_problems(document, read_set):
        definitions = read_sets(document)
        await scheduler.refresh_agents()
        planned = _define(scheduler, request, definitions)
    sets = scheduler.stateful
    stored = (sets.records.get(each.id) for each in definitions.values())
    return {"sets": [set_status(sets, each) for each in stored if each], "changes": planned}


def scale(scheduler: ServicesScheduler, request: Request) -> Json:
    """Set the number of members."""
    count, stateful = convert_part(body(request), Scale).instances, _find(scheduler, request)
    _define(scheduler, request, {"": replace(stateful.definition, instances=count)})
    return get_set(scheduler, request)


def restart(scheduler: ServicesScheduler, request: Request) -> Json:
    """Restart one member, or all members one at a time."""
    index = convert_part(body(request), Restart).member
    stateful = _find_to_change(scheduler, request, "run", "kill")
    changes.restart(scheduler.stateful, stateful, index, force=flag(request, "force"))
    return _changed(scheduler, request, "kill", f"restart {_subject(stateful, index)}")


async def replace_member(scheduler: ServicesScheduler, request: Request) -> Json:
    """Delete a member's volumes, and start it again on any suitable agent."""
    index = convert_part(body(request), Replace).member
    actions = ("run", "kill", *STORAGE_ACTIONS)
    _find_to_change(scheduler, request, *actions)  # A refused request causes no listing.
    await scheduler.agents.refresh()  # The ports of an agent that was just added must be known.
    stateful = _find_to_change(scheduler, request, *actions)  # The set may have changed meanwhile.
    scheduler.store.require_room({})  # A repair works in a full store.
    changes.replace_member(scheduler.stateful, stateful, index, force=flag(request, "force"))
    return _changed(scheduler, request, "kill", f"replace {_subject(stateful, index)}")


def run(scheduler: ServicesScheduler, request: Request) -> Json:
    """Start one of the definition's commands."""
    wanted = convert_part(body(request), RunCommand)
    stateful = _find_to_change(scheduler, request, "run")
    size = run_bytes(stateful, wanted.arguments)
    scheduler.storage.require({scheduler.stateful.role_of(stateful): size})
    changes.start_run(scheduler.stateful, stateful, wanted.command, wanted.arguments, wanted.member)
    text = f"run {wanted.command} for {_subject(stateful, wanted.member)}"
    return _changed(scheduler, request, "run", text)


def cancel(scheduler: ServicesScheduler, request: Request) -> Json:
    """Cancel the running command."""
    stateful = _find_to_change(scheduler, request, "kill")
    changes.cancel_run(scheduler.stateful, stateful)
    return _changed(scheduler, request, "kill", f"cancel the command of {stateful.id}")


def remove(scheduler: ServicesScheduler, request: Request) -> Json:
    """Stop all members and delete their volumes."""
    if _find(scheduler, request).is_removing:
        return get_set(scheduler, request)
    stateful = _find_to_change(scheduler, request, "kill", *STORAGE_ACTIONS)
    changes.remove(scheduler.stateful, stateful)
    return _changed(scheduler, request, "kill", f"remove {stateful.id}")


def _define(
    scheduler: ServicesScheduler, request: Request, definitions: dict[str, SetDefinition]
) -> list[Json]:
    """Store the definitions unless the request is a dry run, and return their effects."""
    sets, is_forced = scheduler.stateful, flag(request, "force")
    caller: Caller = request.state.caller
    caller.require_any("run", [*scheduler.known_roles(), *scheduler.term.roles.wildcard])
    # Existing sets are checked first, so that no validation error describes a hidden one.
    for definition in definitions.values():
        for set_id in (definition.id, *definition.dependencies):
            if (old := sets.records.get(set_id)) is not None:
                action = "run" if set_id == definition.id else "view"
                caller.require([Permission(action, sets.role_of(old))], set_id)
    records = changes.define(sets, definitions, scheduler.catalog.services)
    for path, new in records.items():
        old = sets.records.get(new.id)
        count = new.definition.instances
        is_growth = old is None or (
            count >= old.definition.instances
            and replace(old.definition, instances=count) == new.definition
        )
        actions = ["run"] if is_growth and not (old and is_forced) else ["run", "kill"]
        actions += STORAGE_ACTIONS if old is None or count > old.definition.instances else ()
        caller.require(_permissions(scheduler, new, *actions), new.id)
        if old is None and not is_forced and (hosts := scheduler.agents.obtainable) is not None:
            with located(path, new.id):
                changes.check_room(new.definition, sets.roles.implicit, hosts)
    growth = growth_of(sets, records.values())
    scheduler.storage.require(growth, is_dry=flag(request, "dryRun"))
    planned = []
    for new in records.values():
        before = sets.records[new.id].definition if new.id in sets.records else None
        planned.append(planned_change(new.id, sets.role_of(new), before, new.definition))
    if flag(request, "dryRun"):
        return planned
    for new in records.values():
        sets.put(replace(new, is_forced=is_forced and new.id in sets.records))
        text = f"define {new.id} with {count_of(new.definition.instances, 'member')}"
        caller.audit("run", sets.role_of(new), text)
    return planned


def _permissions(
    scheduler: ServicesScheduler, stateful: StatefulSet, *actions: str
) -> Iterator[Permission]:
    role = scheduler.stateful.role_of(stateful)
    for action in actions:
        if action == "run":
            task = base_spec(stateful.definition, scheduler.roles.implicit).tasks[0]
            yield Permission(action, role, os_user_of(task.container, task.user))
        else:
            yield Permission(action, role)


def _find(scheduler: ServicesScheduler, request: Request) -> StatefulSet:
    set_id = path_id(request)
    if (stateful := scheduler.stateful.records.get(set_id)) is None:
        raise Missing(f"the stateful set {set_id} does not exist")
    request.state.caller.require(_permissions(scheduler, stateful, "view"), set_id)
    return stateful


def _find_to_change(scheduler: ServicesScheduler, request: Request, *actions: str) -> StatefulSet:
    stateful = _find(scheduler, request)
    request.state.caller.require(_permissions(scheduler, stateful, *actions), stateful.id)
    if flag(request, "dryRun"):
        raise Conflict("this route has no dryRun")
    if stateful.is_removing:
        raise Conflict(f"{stateful.id} is being removed")
    if "run" in actions:  # A stopped task could not start again.
        scheduler.roles.require_current(scheduler.stateful.role_of(stateful))
    return stateful


def _changed(scheduler: ServicesScheduler, request: Request, action: str, text: str) -> Json:
    status = get_set(scheduler, request)
    request.state.caller.audit(action, status["role"], text)
    return status


def _subject(stateful: StatefulSet, index: int | None) -> str:
    return stateful.id if index is None else f"member {index} of {stateful.id}"
