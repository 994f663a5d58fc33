"""Invariants of reservations, volumes and operations."""

from master.allocator.role_tree import is_within
from master.core.records import Agent, Framework
from master.core.reservations.operations import ENDED
from master.core.reservations.tree import STATIC, children_of
from master.core.reservations.volume_events import users_of
from master.core.state import State, idle_of
from master.core.timers import TimerKind
from protocol.messages.values import OperationState
from protocol.model.task import members_of
from protocol.resources import sum_resources


def check_reservations(state: State, agent: Agent) -> None:
    """Check that reserved resources exist, are reserved once and are used only by their role."""
    rest = agent.total
    for name, known in agent.reservations.items():
        assert known.id == name
        rest = rest - known.resources  # Raises if the resources are reserved twice.
        below = list(children_of(agent.reservations, name))
        assert known.resources or known.is_static or below, (agent.id, name)
        assert not (known.is_static and (known.parent or known.is_ending))
        if known.parent:
            parent = agent.reservations[known.parent]
            assert known.role != parent.role
            assert is_within(known.role, parent.role)
        draws = [
            (state.tasks[key].role, draw.resources)
            for key in agent.tasks
            for draw in state.tasks[key].draws
            if draw.reservation == name
        ]
        assert known.allocated == sum_resources(part for _, part in draws), (agent.id, name)
        assert known.resources.contains(known.allocated)
        assert all(is_within(role, known.role) for role, _ in draws)
    for each in agent.reserved:
        assert STATIC + each.role in agent.reservations


def check_volumes(state: State, agent: Agent) -> None:
    """Check that every volume has reserved disk and only the users that it permits."""
    idle_of(state, agent)  # Raises if the volumes exceed the remainder of their reservations.
    offered = [
        name
        for offer_id in state.soft.offers_by_agent.get(agent.id, ())
        for name in state.soft.offers[offer_id].volumes
    ]
    assert len(offered) == len(dict.fromkeys(offered)), agent.id
    for name, volume in agent.volumes.items():
        assert volume.id == name
        assert 0 < volume.number < state.volumes_next
        assert volume.wanted_bytes > 0
        assert volume.operation == "" or not volume.is_settled
        users = users_of(state, agent, name)
        if name in offered:
            assert volume.kept_bytes
            assert not volume.is_doomed
            assert volume.is_shared or not users, (agent.id, name)
        assert not (volume.is_doomed and users)
        tasks = [state.tasks[key] for key in users]
        groups = {members_of(each.launch, each.description.group) for each in tasks}
        assert volume.is_shared or len(groups) <= 1
        role = agent.reservations[volume.reservation].role
        assert all(is_within(state.tasks[key].role, role) for key in users)
        if not volume.is_settled and agent.id in state.soft.keepers:
            subject = (TimerKind.VOLUME_RETRY, (agent.id, name))
            assert subject in state.soft.alarms.wanted, (agent.id, name)


def check_operations(state: State, framework: Framework) -> None:
    for name, status in framework.operations.items():
        assert (status.operation_id, status.framework_id) == (name, framework.id)
        assert status.state is not OperationState.UNKNOWN
        if status.state in ENDED and framework.id in state.soft.framework_links:
            subject = (TimerKind.OPERATION_RETRY, (framework.id, name))
            assert subject in state.soft.alarms.wanted, (framework.id, name)
    assert not (framework.is_removed and framework.operations)
