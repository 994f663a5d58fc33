"""List, show and kill tasks."""

from collections.abc import Iterable, Iterator
from dataclasses import asdict
from functools import cache
from heapq import nlargest
from itertools import chain, islice
from operator import attrgetter

import msgspec

from master.core.records import Task
from master.core.state import State
from master.core.views.explain_task import find_launch
from master.core.views.listings import view_task
from protocol.messages.operator import Done, KillTaskByOperator
from protocol.messages.values import TaskState
from protocol.model.ids import AgentId, FrameworkId, TaskId
from protocol.model.task import TERMINAL
from quorate.cli.output.json_views import plain_task
from quorate.gateway.call import PAGE_ITEMS, Call, Json
from schedulers.sdk.http.bodies import read_json
from schedulers.sdk.http.errors import HttpError

FAILED = TERMINAL - {TaskState.FINISHED, TaskState.KILLED}
STATES = {
    "": frozenset(TaskState) - TERMINAL,
    "starting": frozenset({TaskState.STAGING, TaskState.STARTING}),
    "failed": FAILED,
    "ended": TERMINAL,
    "all": frozenset(TaskState),
}

_launch_of = attrgetter("launch")


class TaskName(msgspec.Struct, forbid_unknown_fields=True):
    framework: str
    task: str


async def list_tasks(call: Call) -> Json:
    """Return the newest matching tasks before a launch number. The search ends with a full page."""
    states = STATES[call.choice("state", tuple(STATES))]
    state = await call.state()
    found = list(islice(_matching(call, _candidates(call, state), states), PAGE_ITEMS + 1))
    if not states.isdisjoint(TERMINAL):
        histories = (each.history.values() for each in state.frameworks.values())
        past = _matching(call, chain.from_iterable(histories), states)
        found = nlargest(PAGE_ITEMS + 1, chain(found, past), key=_launch_of)
    return {
        "items": [task_json(state, task) for task in found[:PAGE_ITEMS]],
        "next": found[PAGE_ITEMS - 1].launch if len(found) > PAGE_ITEMS else None,
    }


async def show_task(call: Call) -> Json:
    state = await call.state()
    task = find_task(call, state)
    return task_json(state, task) | {
        "waited_ns": task.waited_ns,
        "totals": asdict(task.status.usage) if task.status.usage.is_measured else None,
        "may_read": call.rights.allows("logs", task.role),
        "may_kill": call.rights.allows("kill", task.role),
    }


async def kill_task(call: Call) -> Json:
    name: TaskName = read_json(call.request, TaskName)
    request = KillTaskByOperator(framework_id=name.framework, task_id=name.task)
    return {"message": (await call.ask_leader(request, Done)).text or "the task is being killed"}


def find_task(call: Call, state: State) -> Task:
    """Return the task that the parameters name. Raises: HttpError if it is unknown or hidden."""
    framework_id, task_id = FrameworkId(call.required("framework")), TaskId(call.required("task"))
    task = find_launch(state, framework_id, task_id)
    if task is None or not call.rights.sees(task.role):
        text = (
            f"no task {framework_id}/{task_id} is visible to you at this time; "
            "the masters keep only the latest ended tasks"
        )
        raise HttpError(404, text)
    return task


def ended_tasks(state: State) -> Iterator[Task]:
    """Yield the ended tasks that are retained, whether or not their end is acknowledged."""
    for framework in state.frameworks.values():
        yield from framework.history.values()
    if any(each.live < len(each.tasks) for each in state.frameworks.values()):
        yield from (task for task in state.tasks.values() if task.ended_ns)


def task_json(state: State, task: Task) -> Json:
    return plain_task(view_task(state, task)) | {"is_ended": task.is_ended}


def _candidates(call: Call, state: State) -> Iterable[Task]:
    """Return the tasks outside the histories, newest first. An agent has an index of its own."""
    agent = state.agents.get(AgentId(call.text("agent")))
    if agent is None:
        return reversed(state.tasks.values())
    return sorted((state.tasks[key] for key in agent.tasks), key=_launch_of, reverse=True)


def _matching(call: Call, tasks: Iterable[Task], states: frozenset[TaskState]) -> Iterator[Task]:
    framework, agent, role = call.text("framework"), call.text("agent"), call.text("role")
    workload, before = call.text("workload"), call.number("before")
    search = call.text("search").strip().casefold()

    @cache
    def is_role_shown(name: str) -> bool:
        return (not role or f"{name}/".startswith(f"{role}/")) and call.rights.sees(name)

    return (
        task
        for task in tasks
        if (not before or task.launch < before)
        and (not framework or task.framework_id == framework)
        and (not search or search in task.task_id.casefold())
        and task.status.state in states
        and (not agent or task.agent_id == agent)
        and (not workload or task.description.name == workload)
        and is_role_shown(task.role)
    )
