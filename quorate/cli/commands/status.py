"""Implementation of `quorate NOUN status`, which prints the details of one object."""

import json
import sys
from collections.abc import Sequence
from typing import Any

from protocol.messages.operator import AgentView, FrameworkView, ListTasks, RoleView, TaskView
from quorate.cli.client import connect, fetch_list, now_ns, run
from quorate.cli.commands.actions import CANDIDATES_MAX, find_task
from quorate.cli.commands.lists import fetch
from quorate.cli.output.details import format_details
from quorate.cli.output.identity import names_of
from quorate.cli.output.json_views import PLAIN
from quorate.cli.output.tables import show
from quorate.cli.subjects import SUBJECTS
from quorate.cli.target import CommandError, Target


def show_status(subject: str, target: Target, name: str, form: str) -> None:
    """Print one object. The table form adds the tasks of an agent, a framework or a role.

    Raises: CommandError if no object or more than one has this name.
    """
    view = run(find_object(subject, target, name))
    if form == "json":
        sys.stdout.write(json.dumps(PLAIN[type(view)](view), indent=2) + "\n")
        return
    sys.stdout.write(format_details(view, now_ns()))
    if tasks := run(_list_tasks(target, view)):
        sys.stdout.write("\n")
        show(TaskView, tasks, form, now_ns())


async def find_object(subject: str, target: Target, name: str) -> Any:
    """Return the object with this ID, short name or ID prefix.

    Among frameworks of one name, an active one is preferred, and otherwise the latest.

    Raises: CommandError.
    """
    if subject == "tasks":
        client = await connect(target, allow_stale=True)
        try:
            return await find_task(client, name, is_all=True)
        finally:
            await client.close()
    _, views = await fetch(subject, target, is_all=subject == "frameworks")
    found = [view for view in views if names_of(view)[0] == name] or [
        view for view in views if name in names_of(view)
    ]
    if subject == "frameworks":
        found = [view for view in found if not has_ended(view)] or found[-1:]
    elif subject == "agents" and not found:  # An agent's ID ends in a random suffix.
        found = [view for view in views if view.agent_id.startswith(name)]
    return _only(subject, name, found)


def has_ended(view: FrameworkView) -> bool:
    """Return whether a framework was removed, or has left and has no task that still runs."""
    return view.state in ("removed", "left") and not view.tasks


def _only(subject: str, name: str, found: Sequence[Any]) -> Any:
    noun = SUBJECTS[subject][0]
    if not found:
        raise CommandError(f"no {noun} {name}; see `quorate {noun.split()[0]} list`")
    if len(found) > 1:
        listed = "\n".join(f"  {names_of(view)[0]}" for view in found[:CANDIDATES_MAX])
        raise CommandError(f"{name} matches {len(found)} {subject}; name one of\n{listed}")
    return found[0]


async def _list_tasks(target: Target, view: Any) -> list[TaskView]:
    if isinstance(view, AgentView):
        request = ListTasks(agent_id=view.agent_id)
    elif isinstance(view, FrameworkView):
        request = ListTasks(framework_id=view.framework_id, all=has_ended(view))
    elif isinstance(view, RoleView):
        tasks = await fetch_list(target, ListTasks(), allow_stale=True)
        return [task for task in tasks if f"{task.role}/".startswith(f"{view.role}/")]
    else:
        return []
    return await fetch_list(target, request, allow_stale=True)
