"""Implementation of `quorate task kill`, `framework teardown` and `role weight`."""

import sys
from collections.abc import Sequence

from protocol.messages.operator import (
    CheckAccess,
    Done,
    FrameworkView,
    KillTaskByOperator,
    ListFrameworks,
    ListOffers,
    ListRoles,
    ListTasks,
    OfferView,
    Permission,
    RemoveFramework,
    SetWeight,
    TaskView,
    Verdicts,
)
from protocol.model.task import TERMINAL
from protocol.support.flags import confirm
from protocol.support.stdout import print_line
from protocol.support.text import count_of
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import ask, connect, list_all, run, send_over
from quorate.cli.commands.agent.drain import print_truncated
from quorate.cli.target import CommandError, RefusedError, Target, UnknownNameError

SECOND_NS = 1_000_000_000
CANDIDATES_MAX = 10
DEFAULT_GRACE_NS = 0  # 0 selects the task's own grace period, or else the agent's default.


def set_weight(target: Target, role: str, weight_milli: int, *, is_plan: bool) -> None:
    """Set a role's weight. Raises: CommandError."""
    run(_set_weight(target, role, weight_milli, is_plan))


def remove_framework(target: Target, framework: str, *, is_plan: bool, is_agreed: bool) -> None:
    """Remove the framework with this ID or unique name, after confirmation.

    With `is_plan`, only print the effect on its offers and tasks.

    Raises: CommandError.
    """
    view = run(_find_framework(target, framework, is_plan))
    if is_plan:
        return
    losses = f" and kill {count_of(view.tasks, 'task')}" if view.tasks else ""
    confirm(f"remove {view.framework_id} ({view.name}) permanently{losses}?", is_agreed=is_agreed)
    run(ask(target, RemoveFramework(framework_id=view.framework_id), Done))
    sys.stdout.write(f"{describe_removal(view)}\n")


def kill_tasks(
    target: Target, tasks: Sequence[str], grace_s: float | None, *, is_plan: bool
) -> None:
    """Kill tasks, each named as `task` or `framework/task`.

    Raises: CommandError for the first task that cannot be found or killed.
    """
    run(_kill_tasks(target, tasks, grace_s, is_plan))


async def find_task(
    client: OperatorClient, name: str, *, is_all: bool, action: str = "view"
) -> TaskView:
    """Return the latest launch of the task with this name.

    With `is_all`, fall back to ended tasks if no active task has the name. `action` is the
    permission that the error names if the rules may hide the task.

    Raises: CommandError if there is no such task, or if several frameworks have one.
    """
    views = await list_all(client, ListTasks(task=name))
    if not views:
        await _check_hidden(client, name, action)
    living = [view for view in views if view.status.state not in TERMINAL]
    if living or not is_all:
        views = living
    if not views:
        kind = "task" if is_all else "running task"
        raise UnknownNameError(
            f"no {kind} {name}; see `quorate task list{' -a' if is_all else ''}`"
        )
    keys = {f"{view.status.framework_id}/{view.status.task_id}": None for view in views}
    if len(keys) > 1:
        listed = "\n".join(f"  {key}" for key in list(keys)[:CANDIDATES_MAX])
        more = "" if len(keys) <= CANDIDATES_MAX else f"\n  and {len(keys) - CANDIDATES_MAX} more"
        raise CommandError(f"{name} is ambiguous; name one of\n{listed}{more}")
    newest: TaskView = max(views, key=lambda view: view.status.launch)
    return newest


async def _check_hidden(client: OperatorClient, name: str, action: str) -> None:
    """Raises: CommandError if the caller cannot see all tasks, so that one may have this name."""
    if not await client.is_encrypted():  # The masters may predate access control.
        return
    found = await client.ask(CheckAccess(permissions=(Permission("view"),)))
    if not isinstance(found, Verdicts) or found.verdicts[0].is_allowed:
        return
    raise RefusedError(
        f"no task {name} in the roles that {found.principal} may view; a task of another role "
        f"needs the permission `{action}` in that role; see `quorate task list -a` and "
        "`quorate acl list`",
        "UNKNOWN_TASK",
    )


async def _set_weight(target: Target, role: str, weight_milli: int, is_plan: bool) -> None:
    client = await connect(target)
    try:
        request = SetWeight(role=role, weight_milli=weight_milli, plan=is_plan)
        done = await send_over(client, request, Done)
        planned = describe_plan(done) if is_plan else ""
        sys.stdout.write(f"{role}: weight {weight_milli / 1000:g}{planned}\n")
        views = await list_all(client, ListRoles())
    finally:
        await client.close()
    if not any(view.role == role and view.frameworks for view in views):
        sys.stderr.write(f"quorate: role {role} has no framework yet\n")


async def find_container_task(
    client: OperatorClient, name: str, *, is_all: bool, action: str = "view"
) -> TaskView:
    """Return the task that owns the named task's container: the task itself or its executor.

    Raises: CommandError.
    """
    view = await find_task(client, name, is_all=is_all, action=action)
    if executor := view.description.execution.executor:
        return await find_task(client, f"{view.status.framework_id}/{executor}", is_all=is_all)
    return view


def describe_plan(done: Done) -> str:
    """Return the masters' description of a dry run, as a suffix for the output line."""
    return f"; would be {done.text}; nothing was done"


def describe_removal(view: FrameworkView) -> str:
    """Describe a framework's removal and its effect on the framework's tasks."""
    ends = "it has no tasks"
    if view.tasks:
        ends = "its task is killed" if view.tasks == 1 else f"its {view.tasks} tasks are killed"
    return f"{view.framework_id}: removed; {ends}"


async def _kill_tasks(
    target: Target, tasks: Sequence[str], grace_s: float | None, is_plan: bool
) -> None:
    grace_ns = DEFAULT_GRACE_NS if grace_s is None else max(1, int(grace_s * SECOND_NS))
    client = await connect(target)
    try:
        for name in tasks:
            view = await find_task(client, name, is_all=False, action="kill")
            status = view.status
            if is_plan:
                where = f"{status.state.name} on {view.agent_hostname}"
                text = f"{status.framework_id}/{status.task_id}: {where}, would be killed"
                sys.stdout.write(f"{text}; nothing was done\n")
                continue
            request = KillTaskByOperator(
                framework_id=status.framework_id, task_id=status.task_id, grace_ns=grace_ns
            )
            await send_over(client, request, Done)
            print_line(f"{status.framework_id}/{status.task_id}: kill requested")
    finally:
        await client.close()


async def _find_framework(target: Target, name: str, show_plan: bool) -> FrameworkView:
    """Return the framework with this ID or name. With `show_plan`, print a removal's effects."""
    client = await connect(target)
    try:
        views: list[FrameworkView] = await list_all(client, ListFrameworks())
        found = [view for view in views if name == view.framework_id] or [
            view for view in views if name == view.name
        ]
        if not found:
            raise CommandError(f"no framework {name}; see `quorate framework list`")
        if len(found) > 1:
            listed = "\n".join(f"  {view.framework_id}" for view in found[:CANDIDATES_MAX])
            raise CommandError(
                f"{name} is the name of {len(found)} frameworks; name one of\n{listed}"
            )
        if show_plan:
            await _print_removal_plan(client, found[0])
        return found[0]
    finally:
        await client.close()


async def _print_removal_plan(client: OperatorClient, view: FrameworkView) -> None:
    """Print the offers and tasks that a framework's removal would affect."""
    tasks: list[TaskView] = await list_all(client, ListTasks(framework_id=view.framework_id))
    offers: list[OfferView] = await list_all(client, ListOffers())
    offers = [each for each in offers if each.framework_id == view.framework_id]
    sys.stdout.write(f"{view.framework_id} ({view.name}) would be removed; nothing was done\n")
    sys.stdout.write(f"{count_of(len(offers), 'offer')} would be rescinded\n")
    print_truncated([f"{each.offer_id} of {each.hostname}" for each in offers])
    sys.stdout.write(f"{count_of(len(tasks), 'task')} would be killed\n")
    print_truncated([f"{each.status.task_id} {each.status.state.name}" for each in tasks])
