"""The v1 messages that list an agent's frameworks, executors and tasks."""

from protocol.messages.operator import TaskView
from protocol.messages.values import TaskState
from protocol.model.task import is_ended
from quorate.gateway.mesos.agent.inventory import Executor, Framework
from quorate.gateway.mesos.operator.originals import checked_status, details_of
from quorate.gateway.mesos.translation.agents import split_address
from quorate.gateway.mesos.translation.resources import ResourceFormat, write_resources
from quorate.gateway.mesos.translation.statuses import write_status
from quorate.gateway.mesos.translation.tasks import task_id_of
from quorate.gateway.mesos.translation.values import write_id
from quorate.gateway.mesos.wire.codec import Message


def get_state(frameworks: list[Framework]) -> Message:
    return {
        "get_tasks": get_tasks(frameworks),
        "get_executors": get_executors(frameworks),
        "get_frameworks": get_frameworks(frameworks),
    }


def get_frameworks(frameworks: list[Framework]) -> Message:
    lists: dict[str, list[Message]] = {}
    for each in frameworks:
        name = "completed_frameworks" if each.is_completed else "frameworks"
        lists.setdefault(name, []).append({"framework_info": each.info})
    return lists


def get_executors(frameworks: list[Framework]) -> Message:
    lists: dict[str, list[Message]] = {}
    for framework in frameworks:
        for each in framework.executors:
            name = "completed_executors" if each.is_ended else "executors"
            lists.setdefault(name, []).append({"executor_info": each.info()})
    return lists


def get_tasks(frameworks: list[Framework]) -> Message:
    lists: dict[str, list[Message]] = {}
    for framework in frameworks:
        for executor in framework.executors:
            for task in executor.tasks:
                lists.setdefault(list_of(task), []).append(write_task(executor, task))
    return lists


def list_of(task: TaskView) -> str:
    """Return the name of the list of GET_TASKS that a task belongs in."""
    if task.status.state is TaskState.STAGING:
        return "queued_tasks"
    return "completed_tasks" if is_ended(task.status.state) else "launched_tasks"


def write_task(executor: Executor, task: TaskView) -> Message:
    description, status = task.description, write_latest_status(executor, task)
    message = {
        "name": description.name,
        "task_id": status["task_id"],
        "framework_id": write_id(task.status.framework_id),
        "agent_id": write_id(task.status.agent_id),
        "state": status["state"],
    }
    form = ResourceFormat(task.role, is_revocable=description.is_revocable)
    optional = {
        "executor_id": status.get("executor_id"),
        "resources": write_resources(description.resources, form),
        "statuses": [status] if task.status.state is not TaskState.STAGING else [],
        "user": description.user,
    }
    message |= {name: value for name, value in optional.items() if value}
    # The leader has already removed the parts that the caller may not see.
    return message | details_of(description, has_secrets=True)


def write_latest_status(executor: Executor, task: TaskView) -> Message:
    """Return a task's status without its data, as Mesos lists it."""
    status = write_status(
        checked_status(task.status),
        task_id_of(task.description),
        executor.id if executor.is_custom else "",
        split_address(task.agent_address)[0],
        executor.view.status.launch,
    )
    status.pop("data", None)
    return status
