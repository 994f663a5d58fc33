"""Task groups: tasks that start together on one agent and stop together."""

from collections.abc import Collection, Sequence
from dataclasses import replace

from protocol.messages.values import Group, TaskDescription


def make_group(
    name: str,
    tasks: Sequence[TaskDescription],
    *,
    expendable: Collection[str] = (),
    leading: Collection[str] = (),
) -> list[TaskDescription]:
    """Return copies of `tasks` that form a group. Pass them to one `Driver.accept`, in order.

    If a task fails or is killed, the other tasks are killed too, unless its ID is in `expendable`.
    If a task whose ID is in `leading` finishes, the whole group ends.

    Mesos: the `LAUNCH_GROUP` operation.
    """
    return [
        replace(
            task,
            group=Group(
                name, len(tasks), index, task.task_id in expendable, task.task_id in leading
            ),
        )
        for index, task in enumerate(tasks)
    ]
