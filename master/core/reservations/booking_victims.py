"""Selects the tasks that must stop to free a booking's resources."""

from collections.abc import Iterator

from master.allocator.role_tree import is_within
from master.core.records import Agent, Task
from master.core.reservations.booking_amounts import booked_of, name_of, wanted_of
from master.core.reservations.records import part_of
from master.core.reservations.reserve import offers_of
from master.core.state import State, free_of
from protocol.messages.values import Booking
from protocol.resources import Resources, sum_resources


def conflicting_tasks(state: State, agent: Agent, booking: Booking) -> Iterator[Task]:
    """Return the tasks that would have to stop if the booking's window opened now."""
    offers = (each for each in offers_of(state, agent) if not each.rival_of)
    free = free_of(state, agent) + sum_resources(each.unreserved for each in offers)
    wanted = wanted_of(booking, agent)
    lacking = wanted - (wanted & (free + booked_of(agent, name_of(booking))))
    return victims_of(state, agent, booking.role, lacking)


def victims_of(state: State, agent: Agent, role: str, lacking: Resources) -> Iterator[Task]:
    """Yield the newest tasks of other roles that use the missing resources, until they are covered.

    Resources used by the role and its sub-roles count as covered. Tasks that are already being
    killed are selected first.
    """
    tasks = [task for key in agent.tasks if not (task := state.tasks[key]).is_revocable]
    own = {task.key: None for task in tasks if is_within(task.role, role)}
    tasks.sort(key=lambda task: (task.key not in own, task.kill is None, -task.launch))
    for task in tasks:
        if not lacking:
            return
        if used := part_of(task.resources, task.draws, "") & lacking:
            lacking = lacking - used
            if task.key not in own:
                yield task
