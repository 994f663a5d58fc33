"""Describe stateful sets: their status as JSON, and their endpoints for discovery."""

from collections.abc import Iterator

from schedulers.sdk import Instance
from schedulers.services.claims import name_claim
from schedulers.services.default_deadline import progress_deadline_s
from schedulers.services.definitions.decoding import Json
from schedulers.services.endpoints import Backend, Endpoint
from schedulers.services.stateful.controller import StatefulSets
from schedulers.services.stateful.records import StatefulSet
from schedulers.services.stateful.rollout import MemberState, Step
from schedulers.services.translation.app import translate_app

FAILURES_MAX = 3  # of a member that has not been ready with its version, before the set is stalled


def set_status(sets: StatefulSets, stateful: StatefulSet) -> Json:
    """Return a set with its members and its latest command."""
    states, count = sets.states(stateful), stateful.definition.instances
    members = [_member_status(sets, stateful, *each) for each in enumerate(states)]
    state, reason = _state_of(sets, stateful, members)
    return {
        "id": stateful.id,
        "role": sets.role_of(stateful),
        "state": state,
        "reason": reason,
        "instances": count,
        "quorum": stateful.definition.ready_min,
        "ready": sum(each.is_ready for each in states[:count]),
        "updated": sum(each.is_current and each.is_proven for each in states[:count]),
        "members": [each for each in members if each["index"] < count or each["hostname"]],
        "commands": [each.name for each in stateful.definition.commands],
        "run": _run_status(sets, stateful, states),
    }


def set_endpoints(sets: StatefulSets, stateful: StatefulSet) -> Iterator[Endpoint]:
    """Yield each port of the set, and then of each member as the service `ID/NAME`."""
    blueprint = translate_app(stateful.definition, sets.roles.implicit)
    launches = {
        stateful.member_name(index): instance.launch
        for index, member in enumerate(stateful.members)
        if member.version and (instance := sets.instance_of(stateful, index))
        if instance.is_available and instance.launch
    }
    names = [*map(stateful.member_name, range(stateful.definition.instances))]
    services = {stateful.id: names} | {f"{stateful.id}/{each}": [each] for each in names}
    for service, listed in services.items():
        conflict = sets.claims.conflict(name_claim(service), stateful.id)
        conflicts = (conflict,) if conflict else ()
        for index, (port, spec) in enumerate(
            zip(blueprint.ports, blueprint.spec.ports, strict=True)
        ):
            backends = tuple(
                Backend(name, at.task_ids[0], at.hostname, at.address, at.ports[spec.name])
                for name in listed
                if (at := launches.get(name))
            )
            labels = stateful.definition.labels | port.labels
            yield Endpoint(
                service,
                index,
                port.name,
                port.protocol,
                0,
                labels,
                backends,
                not conflict,
                conflicts,
            )


def _state_of(sets: StatefulSets, stateful: StatefulSet, members: list[Json]) -> tuple[str, str]:
    if stateful.is_removing:
        return "removing", ""
    step, active = sets.step(stateful), members[: stateful.definition.instances]
    if step == Step():
        down = [each for each in active if each["state"] != "ready"]
        return ("degraded", _describe(down[0])) if down else ("running", "")
    for each, member in zip(active, stateful.active, strict=True):
        is_stuck = each["failures"] >= FAILURES_MAX or _is_overdue(sets, stateful, each["index"])
        if is_stuck and not member.is_proven and not step.starts:
            return "stalled", _describe(each)
    if (step.starts or step.stops) and stateful.command_instance in sets.instances:
        return "updating", "waiting for the running command"
    detail = "" if step.waits_for is None else members[step.waits_for]["reason"]
    return "updating", f"{step.reason}: {detail}" if detail else step.reason


def _is_overdue(sets: StatefulSets, stateful: StatefulSet, index: int) -> bool:
    unready_s, instance = sets.unready_s(stateful, index), sets.instance_of(stateful, index)
    if not unready_s or instance is None:
        return False
    return unready_s > progress_deadline_s(sets.instances.spec_of(instance.spec_id))


def _describe(member: Json) -> str:
    detail = f": {member['reason']}" if member["reason"] else ""
    return f"{member['name']} is {member['state']}{detail}"


def _member_status(
    sets: StatefulSets, stateful: StatefulSet, index: int, state: MemberState
) -> Json:
    member, instance = stateful.members[index], sets.instance_of(stateful, index)
    address = member.address if member.is_placed else None
    launch, last = (instance.launch, instance.last) if instance else (None, None)
    reason = sets.instances.why_unavailable(instance.name) if instance else ""
    if state.is_unreachable:
        reason = "its agent is unreachable or not active; replace the member if the agent is lost"
    is_surplus = index >= stateful.definition.instances
    return {
        "index": index,
        "name": state.name,
        "state": _member_state(state, instance, is_surplus=is_surplus),
        "isUpdated": state.is_current,
        "hostname": address and address.hostname,
        "host": address and address.host,
        "ports": address.ports if address else {},
        "taskIds": launch.task_ids if launch else (),
        "lastTaskIds": last.task_ids if last else (),
        "failures": instance.failures if instance else 0,
        "reason": reason,
    }


def _member_state(state: MemberState, instance: Instance | None, *, is_surplus: bool) -> str:
    if state.is_unreachable:
        return "unreachable"
    if instance is not None and instance.is_stopping:
        return "stopping"
    if not state.is_started:
        return "stopped" if is_surplus else "placed" if state.is_placed else "placing"
    if state.is_ready:
        return "ready"
    return "starting" if state.has_task else "waiting"


def _run_status(
    sets: StatefulSets, stateful: StatefulSet, states: list[MemberState]
) -> Json | None:
    if (run := stateful.run) is None:
        return None
    reason = ""
    if run.state == "running":
        name, member = stateful.command_instance, states[run.pending[0]]
        if name in sets.instances:
            reason = sets.instances.why_pending(name)
        elif not member.is_ready:
            reason = f"waiting for {member.name} to become ready"
        else:
            reason = sets.step(stateful).reason
    return {
        "number": run.number,
        "command": run.name,
        "state": run.state,
        "reason": reason,
        "pending": list(map(stateful.member_name, run.pending)),
        "results": [
            {
                "member": stateful.member_name(each.index),
                "taskId": each.task_id,
                "isSuccess": each.is_success,
                "message": each.message,
            }
            for each in run.results
        ],
    }
