"""Sums up the tasks of an agent, for `SummarizeAgent`."""

from collections import Counter
from collections.abc import Mapping

from agent.core.state import State
from protocol.messages.operator import AgentSummary, StateCount
from protocol.messages.values import TaskState
from protocol.resources import EMPTY


def summarize(
    call: int, state: State, ended_by_state: Mapping[str, int], *, is_registered: bool
) -> AgentSummary:
    """`ended_by_state` counts the tasks that have ended since the agent's start."""
    live = [state.tasks[launch] for launch in state.live.values()]
    descriptions = [each.description for each in live]
    counts = Counter(
        each.newest.state for each in live if not each.description.execution.is_executor
    )
    counts.update({TaskState[name]: count for name, count in ended_by_state.items()})
    return AgentSummary(
        call=call,
        is_registered=is_registered,
        allocated=sum((each.resources for each in descriptions if not each.is_revocable), EMPTY),
        borrowed=sum((each.resources for each in descriptions if each.is_revocable), EMPTY),
        frameworks=len({each.framework_id for each in live}),
        containers=sum(not each.execution.executor for each in descriptions),
        tasks=tuple(StateCount(*each) for each in sorted(counts.items())),
    )
