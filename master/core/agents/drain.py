"""Operator commands that deactivate, drain or reactivate an agent, or declare it gone."""

from collections.abc import Iterable
from dataclasses import dataclass

from master.core.agents.drain_safety import check_needed, check_volumes
from master.core.agents.inverse_offers import refresh_inverse_offers
from master.core.agents.registration import (
    add_removal,
    refusal_of_gone,
    refuse_gone,
    subtract_capacity,
)
from master.core.decision_builder import DecisionBuilder, OperatorReply, Outcome
from master.core.effects import RefuseAgent
from master.core.events import (
    AgentActivated,
    AgentDeactivated,
    AgentDeclaredGone,
    DrainBegun,
)
from master.core.leader_state import AgentDetached, AgentHandled
from master.core.offers.offers import close_offers
from master.core.records import Agent, Declaration, Drain, Task
from master.core.settings import DAY_NS, SECOND_NS, Settings
from master.core.state import State
from master.core.tasks.lifecycle import request_kill
from master.core.timers import TimerKind
from protocol.messages.values import TaskReason
from protocol.model.bounds import check_duration, check_texts
from protocol.model.drain_rules import is_replaced_first
from protocol.model.ids import AgentId
from protocol.model.reasons import Reason
from protocol.support.decision import Decision, Refused
from protocol.support.text import count_of

DEADLINE_MAX_NS = 30 * DAY_NS
KILLS_MAX = 500  # Kills per decision. An agent may have more tasks than fit in one log entry.


@dataclass(frozen=True, slots=True)
class DeactivateAgent:
    """Stop offering an agent's resources. `is_forced` overrides the safety checks.

    In this and the following commands, `by` is the operator's name.
    """

    agent_id: AgentId
    by: str
    is_forced: bool = False


@dataclass(frozen=True, slots=True)
class ActivateAgent:
    """End a deactivation or a drain. Kills that were already requested stay in force."""

    agent_id: AgentId
    by: str


@dataclass(frozen=True, slots=True)
class DrainAgent:
    """Deactivate the agent, and kill its tasks after `deadline_ns`.

    A nonzero `grace_ns` caps each task's kill grace period. With `marks_gone`, the agent is
    declared gone when its last task ends. With `is_services_only`, the deadline applies only to
    service instances that can move, and the other tasks are killed at once.
    """

    agent_id: AgentId
    by: str
    grace_ns: int = 0
    deadline_ns: int = 0
    marks_gone: bool = False
    is_forced: bool = False
    is_services_only: bool = False


@dataclass(frozen=True, slots=True)
class DeclareGone:
    """Declare that a disconnected agent will never return and that its tasks are dead."""

    agent_id: AgentId
    by: str
    is_forced: bool = False  # Proceed even if the agent has volumes.


def decide_deactivate(
    state: State, command: DeactivateAgent, now_ns: int, settings: Settings
) -> Outcome:
    """Deactivate the agent and rescind its offers.

    Refuses: UNKNOWN_AGENT, AGENT_GONE, BAD_NAME, AGENT_DRAINING; AGENTS_NEEDED unless forced.
    """
    agent = _find(state, command)
    if isinstance(agent, Refused):
        return agent
    if agent.drain:
        text = f"agent {agent.id} is draining, so it is already excluded from offers"
        return Refused(Reason.AGENT_DRAINING, text)
    if agent.is_deactivated:
        return Decision()
    was_needed = check_needed(state, (agent.id,), is_forced=command.is_forced)
    if isinstance(was_needed, Refused):
        return was_needed
    builder = DecisionBuilder(now_ns, settings)
    builder.events.append(AgentDeactivated(agent.id, command.by, was_needed))
    _close_all(builder, state, agent)
    return builder.decision()


def decide_activate(
    state: State, command: ActivateAgent, now_ns: int, settings: Settings
) -> Outcome:
    """Refuses: UNKNOWN_AGENT, AGENT_GONE, BAD_NAME."""
    agent = _find(state, command)
    if isinstance(agent, Refused):
        return agent
    if agent.is_active:
        return Decision()
    builder = DecisionBuilder(now_ns, settings)
    builder.events.append(AgentActivated(agent.id, command.by))
    refresh_inverse_offers(builder, agent.id)
    builder.mark_dirty(agent.id)
    return builder.decision()


def decide_drain(state: State, command: DrainAgent, now_ns: int, settings: Settings) -> Outcome:
    """Start a drain, or change the parameters of the current one.

    Refuses: UNKNOWN_AGENT, AGENT_GONE, BAD_NAME, BAD_DURATION. Unless forced: AGENTS_NEEDED, and
    VOLUMES_LOST if the agent is to be marked gone.
    """
    agent = _find(state, command)
    if isinstance(agent, Refused):
        return agent
    refused = check_duration("kill grace", command.grace_ns, settings.grace_max_ns)
    refused = refused or check_duration("deadline", command.deadline_ns, DEADLINE_MAX_NS)
    if refused:
        return refused
    was_needed = check_needed(state, (agent.id,), is_forced=command.is_forced)
    if isinstance(was_needed, Refused):
        return was_needed
    had_data = command.marks_gone and check_volumes(agent, is_forced=command.is_forced)
    if isinstance(had_data, Refused):
        return had_data
    others = _unmovable_tasks(state, agent) if command.is_services_only else []
    moving = len(agent.tasks) - len(others)
    deadline_ns = 0 if command.is_services_only and not moving else command.deadline_ns
    builder = DecisionBuilder(now_ns, settings)
    builder.events.append(
        DrainBegun(
            agent_id=agent.id,
            by=command.by,
            kill_ns=now_ns + deadline_ns,
            grace_ns=command.grace_ns,
            marks_gone=command.marks_gone,
            is_forced=was_needed or had_data,
        )
    )
    _close_all(builder, state, agent)
    builder.set_timer(TimerKind.AGENT_DRAIN, (agent.id,), 0)
    if deadline_ns:
        refresh_inverse_offers(builder, agent.id)
        key = (agent.id, str(now_ns + deadline_ns))
        _kill_batch(builder, state, others, command.grace_ns, key)
    if not command.is_services_only:
        return builder.decision()
    # A master that does not know the option answers without a text.
    return builder.decision(OperatorReply(f"{count_of(moving, 'service task')} to move"))


def decide_gone(state: State, command: DeclareGone, now_ns: int, settings: Settings) -> Outcome:
    """Report the agent's tasks GONE, remove the agent and bar it from registering again.

    Refuses: UNKNOWN_AGENT, BAD_NAME; AGENT_CONNECTED if the agent is connected or may still
    reconnect to a new leader; VOLUMES_LOST unless forced.
    """
    if command.agent_id in state.gone:
        return Decision()
    agent = state.agents.get(command.agent_id)
    if agent is None:
        return _unknown(command.agent_id)
    if refused := check_texts((("operator", command.by),)):
        return refused
    if agent.gone:
        return Decision()
    if agent.id in state.soft.agent_links:
        text = (
            f"agent {agent.id} is connected and its tasks are running: drain it "
            "and mark it as gone once it is empty"
        )
        return Refused(Reason.AGENT_CONNECTED, text)
    if (wait_ns := _time_to_return(state, agent, now_ns, settings)) > 0:
        text = (
            f"agent {agent.id} may be healthy: the leader has changed, and agents have "
            f"{-(-wait_ns // SECOND_NS)} s more to reconnect; retry after that"
        )
        return Refused(Reason.AGENT_CONNECTED, text)
    had_data = check_volumes(agent, is_forced=command.is_forced)
    if isinstance(had_data, Refused):
        return had_data
    builder = DecisionBuilder(now_ns, settings)
    _declare_gone(builder, state, agent, command.by)
    return builder.decision()


def _time_to_return(state: State, agent: Agent, now_ns: int, settings: Settings) -> int:
    """Return how much longer a new leader waits for an agent to reconnect."""
    if agent.is_unreachable or agent.registered_ns >= state.taken_over_ns:
        return 0
    return state.taken_over_ns + settings.agent_timeout_ns - now_ns


def on_drain_timer(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    """Kill the remaining tasks in batches at the deadline, or finish an empty drain.

    A key that also holds the drain's deadline continues the kills of a drain that spares only
    services. The log does not record that option, so that older masters can still read it. After a
    change of leader between two batches, the remaining tasks therefore run until the deadline.
    """
    agent = state.agents.get(AgentId(key[0]))
    if agent is None or agent.drain is None:
        return
    drain = agent.drain
    if len(key) > 1:
        if key[1] == str(drain.kill_ns):
            _kill_batch(builder, state, _unmovable_tasks(state, agent), drain.grace_ns, key)
        return
    if not agent.tasks:
        if drain.marks_gone and not agent.gone:
            _declare_gone(builder, state, agent, drain.by)
        return
    if drain.kill_ns > builder.now_ns:
        builder.set_timer(TimerKind.AGENT_DRAIN, key, drain.kill_ns - builder.now_ns)
        return
    _kill_batch(builder, state, (state.tasks[each] for each in agent.tasks), drain.grace_ns, key)


def _unmovable_tasks(state: State, agent: Agent) -> list[Task]:
    """Return the agent's tasks that no services scheduler replaces before their end."""
    tasks = (state.tasks[key] for key in agent.tasks)
    return [
        each
        for each in tasks
        if not is_replaced_first(state.frameworks[each.framework_id].labels, each.description)
    ]


def _kill_batch(
    builder: DecisionBuilder,
    state: State,
    tasks: Iterable[Task],
    grace_max_ns: int,
    key: tuple[str, ...],
) -> None:
    """Kill up to `KILLS_MAX` of the tasks, and set the timer `key` if more remain."""
    killed = 0
    for task in tasks:
        grace_ns = _grace_of(task, grace_max_ns)
        if task.kill is None or task.kill.grace_ns != grace_ns:
            if killed == KILLS_MAX:
                builder.set_timer(TimerKind.AGENT_DRAIN, key, 0)
                return
            request_kill(builder, state, task, TaskReason.AGENT_DRAINING, grace_ns)
            killed += 1


def apply_agent_deactivated(state: State, event: AgentDeactivated) -> None:
    state.agents[AgentId(event.agent_id)].is_deactivated = True


def apply_agent_activated(state: State, event: AgentActivated) -> None:
    agent = state.agents[AgentId(event.agent_id)]
    agent.is_deactivated, agent.drain = False, None


def apply_drain_begun(state: State, event: DrainBegun) -> None:
    agent = state.agents[AgentId(event.agent_id)]
    began_ns = agent.drain.began_ns if agent.drain else state.now_ns
    agent.drain = Drain(event.by, began_ns, event.kill_ns, event.grace_ns, event.marks_gone)


def apply_agent_declared_gone(state: State, event: AgentDeclaredGone) -> None:
    agent = state.agents[AgentId(event.agent_id)]
    assert not agent.gone
    agent.gone = Declaration(event.by, state.now_ns)
    if not agent.is_unreachable:
        agent.is_unreachable, agent.unreachable_ns = True, state.now_ns
        subtract_capacity(state, agent)
        state.soft.ledger = None


def _declare_gone(builder: DecisionBuilder, state: State, agent: Agent, by: str) -> None:
    declaration = Declaration(by, builder.now_ns)
    if agent.id in state.soft.agent_links:
        refusal = refusal_of_gone(agent.id, declaration)
        builder.soft.append(AgentDetached(agent.id))
        builder.session_effects.append(RefuseAgent(agent.id, refusal.reason.name, refusal.text))
    builder.soft.append(AgentHandled(agent.id))
    builder.events.append(AgentDeclaredGone(agent.id, by))
    add_removal(builder, state, agent, declaration)


def _find(state: State, command: DeactivateAgent | ActivateAgent | DrainAgent) -> Agent | Refused:
    if refused := check_texts((("operator", command.by),)):
        return refused
    agent = state.agents.get(command.agent_id)
    if refused := refuse_gone(state, command.agent_id):
        return refused
    return agent or _unknown(command.agent_id)


def _unknown(agent_id: str) -> Refused:
    return Refused(Reason.UNKNOWN_AGENT, f"agent {agent_id[:140]!r} is not known")


def _close_all(builder: DecisionBuilder, state: State, agent: Agent) -> None:
    offer_ids = tuple(state.soft.offers_by_agent.get(agent.id, ()))
    close_offers(builder, state, offer_ids, send_rescind=True)


def _grace_of(task: Task, max_ns: int) -> int:
    """Return the task's kill grace period, capped by that of the drain."""
    own_ns = task.kill.grace_ns if task.kill else task.description.kill_grace_ns
    return min(own_ns, max_ns) if own_ns and max_ns else own_ns or max_ns
