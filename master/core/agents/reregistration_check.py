"""Checks that a reregistering agent's resources still cover its tasks and reservations."""

from master.core.records import Agent, Task
from master.core.reservations.records import part_of
from master.core.reservations.tree import rebuild_reservations
from master.core.reservations.volume_events import check_whole
from protocol.messages.agent import RegisterAgent as Registration
from protocol.model.reasons import Reason
from protocol.resources import Resources, format_resources, sum_resources
from protocol.support.decision import Refused

TASKS_NAMED_MAX = 5  # Tasks listed in a refusal, which is logged as one line.


def check_fit(agent: Agent | None, register: Registration, tasks: list[Task]) -> Refused | None:
    """Refuse an agent whose resources do not cover these tasks or its reservations."""
    return _check_tasks(register, tasks) or _check_reserved(agent, register, tasks)


def used_of(agent: Agent | None, tasks: list[Task], reservation: str) -> Resources:
    """Return the resources that tasks and volumes use from a reservation ("" for unreserved)."""
    used = sum_resources(part_of(task.held, task.draws, reservation) for task in tasks)
    for volume in () if agent is None else agent.volumes.values():
        if volume.reservation == reservation:
            used = used + volume.held
    return used


def _check_tasks(register: Registration, tasks: list[Task]) -> Refused | None:
    held = sum_resources(task.held for task in tasks)
    if register.resources.contains(held):
        return None
    names = ", ".join(task.key for task in tasks[:TASKS_NAMED_MAX])
    more = f" and {len(tasks) - TASKS_NAMED_MAX} more" if len(tasks) > TASKS_NAMED_MAX else ""
    text = (
        f"agent {register.agent_id} has {format_resources(register.resources)}, its tasks hold "
        f"{format_resources(held)}; tasks: {names}{more}"
    )
    return Refused(Reason.RESOURCES_IN_USE, text)


def _check_reserved(
    agent: Agent | None, register: Registration, tasks: list[Task]
) -> Refused | None:
    """Refuse an agent whose resources or static reservations conflict with existing ones."""
    for static in register.reserved:
        if refused := check_whole(register.agent_id, register.resources, static.resources):
            return refused
    try:
        reservations = rebuild_reservations(agent, register.resources, register.reserved)
    except ValueError as exception:
        error = str(exception)
    else:
        if not reservations:
            return None
        rest = register.resources
        for each in reservations.values():
            used = used_of(agent, tasks, each.id)
            if not each.resources.contains(used):
                error = f"{format_resources(used)} of reservation {each.id} is in use"
                break
            rest = rest - each.resources
        else:
            used = used_of(agent, tasks, "")
            if rest.contains(used):
                return None
            error = f"{format_resources(used)} of its unreserved resources is in use"
    has = format_resources(register.resources)
    text = f"agent {register.agent_id} has {has}, but {error}"
    return Refused(Reason.RESOURCES_IN_USE, text)
