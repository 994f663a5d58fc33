"""Executions: tasks that run in an executor of their framework, and the executors."""

from collections.abc import Mapping

from master.core.events import TaskLaunched
from master.core.reasons import Reason
from master.core.records import Framework
from master.core.state import State
from protocol.messages.values import CheckKind, Container, Group, TaskDescription
from protocol.model.ids import AgentId, check_id, task_key
from protocol.support.decision import Refused

DATA_BYTES_MAX = 64 << 10


def check_execution(description: TaskDescription) -> Refused | None:
    """Refuse what an executor could not give its task."""
    execution = description.execution
    fault = ""
    if len(execution.data) > DATA_BYTES_MAX:
        fault = f"it has {len(execution.data)} bytes of data, at most {DATA_BYTES_MAX} are allowed"
    elif execution.executor and (wrong := check_id(execution.executor)):
        fault = f"its executor is {execution.executor[:140]!r}: {wrong}"
    elif execution.executor:
        given = {
            "command": description.command,
            "user": description.user,
            "files to fetch": description.uris,
            "volumes": description.volumes,
            "container": description.container != Container(),
            "group": description.group != Group(),
            "tasks to run": execution.is_executor,
            "check by command": any(each.kind is CheckKind.COMMAND for each in description.checks),
        }
        if names := [name for name, value in given.items() if value]:
            fault = f"it runs in executor {execution.executor} and has no {names[0]} of its own"
    if not fault:
        return None
    return Refused(Reason.BAD_DESCRIPTION, f"task {description.task_id}: {fault}")


def check_executor(
    state: State,
    framework: Framework,
    agent_id: AgentId,
    launched: Mapping[str, TaskLaunched],
    description: TaskDescription,
) -> Refused | None:
    """Refuse a task whose executor is not there: it has to be launched before, on that agent."""
    name = description.execution.executor
    if not name:
        return None
    if event := launched.get(name):
        found, where = event.description, event.agent_id
    else:
        task = state.tasks.get(task_key(framework.id, name))
        if task is None or task.is_ended or task.kill:
            text = f"executor {name} of task {description.task_id} does not run, or is to end"
            return Refused(Reason.UNKNOWN_EXECUTOR, text)
        found, where = task.description, task.agent_id
    if not found.execution.is_executor:
        text = f"task {name} is no executor, and cannot run task {description.task_id}"
        return Refused(Reason.UNKNOWN_EXECUTOR, text)
    if where != agent_id:
        text = f"executor {name} of task {description.task_id} runs on agent {where}, the offers "
        return Refused(Reason.UNKNOWN_EXECUTOR, f"{text}are of {agent_id}")
    return None
