"""Id types, id validation, and the cluster-wide key of a task."""

import re
from typing import NewType

FrameworkId = NewType("FrameworkId", str)
AgentId = NewType("AgentId", str)
OfferId = NewType("OfferId", str)
TaskId = NewType("TaskId", str)
TaskKey = NewType("TaskKey", str)

ID_CHARACTERS_MAX = 128  # Leaves room for a launch number in a directory name.
_VALID_ID = re.compile(r"[A-Za-z0-9._:-]+")


def task_key(framework: str, task: str) -> TaskKey:
    """Return a task's key, which is unique in the cluster."""
    return TaskKey(f"{framework}/{task}")


def split_key(key: TaskKey) -> tuple[FrameworkId, TaskId]:
    """Split a task key into its framework id and task id."""
    framework, _, task = key.partition("/")
    return FrameworkId(framework), TaskId(task)


def check_id(text: str) -> str | None:
    """Return an error message if `text` is not a valid id, otherwise None.

    Ids are used as directory names, so characters with a meaning in paths are not allowed.
    """
    if not text:
        return "it is empty"
    if len(text) > ID_CHARACTERS_MAX:
        return f"it has {len(text)} characters, at most {ID_CHARACTERS_MAX} are allowed"
    if text in (".", ".."):
        return "it names a directory"
    if not _VALID_ID.fullmatch(text):
        return "only letters, digits and . _ : - are allowed"
    return None
